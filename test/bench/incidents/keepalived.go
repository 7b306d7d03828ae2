package main

import "fmt"

// keepalived starts no services, so nginx runs on both nodes.
//
// The owner's preempt_delay is the example of keepalived.conf(5), which also requires the initial state BACKUP for it.
// The standby has no delay, because it takes over from an owner whose check fails by preempting it. The owner starts
// first, or it would wait for its delay. The priorities are high, because a higher one waits less before a takeover.
var keepalived = setup{
	name:  "keepalived",
	title: "keepalived",
	hosts: "nodes n1 n2",
	start: func(int) string {
		return withoutHaven + keepalivedFile(owner, 254, 300) + keepalivedFile(standby, 251, 0) + `run nodes: systemctl enable --now nginx
run n1: systemctl enable --now keepalived
expect within 2m n1: ` + hasAddress + `
run n2: systemctl enable --now keepalived`
	},
	units:    "keepalived",
	move:     "systemctl stop keepalived",
	handBack: "if " + hasAddress + "; then systemctl restart keepalived; sleep 2; fi",
}

// keepalivedFile returns the step that writes a node's configuration. The delay is in seconds.
//
// The health checks have the weight of the sample keepalived.conf.vrrp.localcheck, so one that fails on both nodes
// leaves the address where it is. The script for the process has no weight, so a node without nginx neither keeps nor
// takes the address. It replaces vrrp_track_process, which gets no events from the kernel in a container.
//
// Without vrrp_higher_prio_send_advert, the client would keep the loser's MAC address after there were two masters.
func keepalivedFile(node string, priority, preemptDelay int) string {
	return fmt.Sprintf(`file %[1]s /etc/keepalived/keepalived.conf
    global_defs {
        enable_script_security
        script_user root
        vrrp_higher_prio_send_advert true
    }
    vrrp_script process {
        script "/usr/bin/pgrep -x nginx"
        interval 1
    }
    vrrp_script home_page {
        script "%[2]s"
        interval 2
        timeout 3
        weight -4
        fall 2
    }
    vrrp_script router {
        script "%[3]s"
        interval 1
        timeout 2
        weight -4
        fall 2
    }
    vrrp_instance web {
        interface eth0
        state BACKUP
        priority %[4]d
        preempt_delay %[5]d
        virtual_router_id 51
        virtual_ipaddress {
            %[6]s/24
        }
        track_script {
            process
            home_page
            router
        }
    }
run %[1]s: keepalived --config-test
`, node, probeHomePage, probeRouter, priority, preemptDelay, serviceAddress)
}
