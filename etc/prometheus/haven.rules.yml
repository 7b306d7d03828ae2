# Alerting rules for Prometheus. docs/how-to/monitoring.md says how to use them.
#
# Every series needs a label "cluster", set by the scrape configuration there. Without it, two
# clusters with a group "web" hide each other's faults. Cluster-wide rules query
# nodes with quorum only, because an isolated node has stale data.
#
#   critical   clients notice it, or soon will: page the operator
#   warning    it can wait until morning
#   info       post it to a chat channel
groups:
  - name: haven
    rules:
      - alert: HavenClusterUnreachable
        expr: sum by (cluster) (up{job="haven"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot reach any node of cluster {{ $labels.cluster }}."
          fix: "Run haven status on a node. If it works, check the network between Prometheus and the nodes."

      - alert: HavenNoQuorum
        expr: max by (cluster) (haven_cluster_quorum) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has lost quorum. No groups can start, and running groups may have been stopped."
          fix: "Run haven status to see which nodes are unreachable. Start them, or repair the network."

      - alert: HavenGroupDown
        expr: |
          max by (cluster, group) (haven_group_wanted and on (cluster, instance) haven_cluster_quorum == 1) == 1
          unless on (cluster, group) (haven_group_state{state=~"running|blocked"} and on (cluster, instance) haven_cluster_quorum == 1)
          unless on (cluster, group) haven_group_maintenance == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} is DOWN."
          fix: "Run haven status to see the cause."

      # The check of a resource is named GROUP/RESOURCE. Its group keeps running if neither a restart nor a move helps.
      - alert: HavenServiceUnhealthy
        expr: max by (cluster, check) (haven_check_ok{check=~".*/.*"} and on (cluster, instance) haven_cluster_quorum == 1) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.check }} of cluster {{ $labels.cluster }} is failing its health check."
          fix: "Run haven status to see the cause."

      - alert: HavenGroupBlocked
        expr: max by (cluster, group) (haven_group_state{state="blocked"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} is blocked: a resource failed to stop."
          fix: "Run haven status to see the resource. Make sure that it is stopped, then run haven resource cleanup {{ $labels.group }}"

      # Count running groups only: an isolated node still reports owning a group that it stopped.
      - alert: HavenSplitBrain
        expr: count by (cluster, group) (haven_group_here == 1 and on (cluster, instance, group) haven_group_state{state="running"}) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Split brain: group {{ $labels.group }} of cluster {{ $labels.cluster }} is running on two nodes."
          fix: "Run haven link on both nodes and repair the network. One node then stops the group automatically."

      - alert: HavenFencingFails
        expr: max by (cluster, node) (haven_node_fencing_pending) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Fencing of node {{ $labels.node }} of cluster {{ $labels.cluster }} has not succeeded."
          fix: "Check the node. Only if you have verified that it is powered off, run haven node confirm-fenced {{ $labels.node }}"

      - alert: HavenDirectorDown
        expr: |
          max by (cluster, director, service) (
            haven_director_service_quorum_lost == 1 and on (cluster, instance, director) haven_director_role{role=~"active|everywhere"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Too few real servers are up behind {{ $labels.service }} of cluster {{ $labels.cluster }}."
          fix: "Run haven ipvs status to see why they are down."

      - alert: HavenCommitsWait
        expr: max by (cluster, group) (haven_database_exposure{exposure="waiting"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Commits to database {{ $labels.group }} of cluster {{ $labels.cluster }} are blocked, waiting for a replica."
          fix: "Run haven database {{ $labels.group }} to see how to restore a replica."

      - alert: HavenPrimaryAlone
        expr: max by (cluster, group) (haven_database_exposure{exposure="alone"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Database {{ $labels.group }} of cluster {{ $labels.cluster }} has no replica in sync, so it cannot fail over."
          fix: "Run haven database {{ $labels.group }} to see how to restore a replica."

      - alert: HavenReplicaLags
        expr: max by (cluster, group, node) (haven_database_replica_lag_seconds and on (cluster, instance) haven_cluster_quorum == 1) >= 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica of {{ $labels.group }} on {{ $labels.node }} of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind."
          fix: "Check load, locks and disk latency on {{ $labels.node }}."

      - alert: HavenDataKeptAside
        expr: max by (cluster, group, node) (haven_database_diverged_backups) > 0
        labels: {severity: info}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} has a backup of diverged data of {{ $labels.group }}."
          fix: "Run haven database {{ $labels.group }} to see its path. Recover any writes that the primary is missing, then delete it."

      - alert: HavenNodeLost
        expr: |
          max by (cluster, node) (haven_node_reachable and on (cluster, instance) haven_cluster_quorum == 1) == 0
          unless on (cluster, node) haven_problem_acknowledged{code=~"node-(offline|fenced|shut-down|joining)"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} is offline. Redundancy is reduced."
          fix: "Check that {{ $labels.node }} is powered on, then run systemctl status havend there."

      # All links of an offline node are down: HavenNodeLost reports that once.
      - alert: HavenLinkDown
        expr: |
          haven_link_up == 0
          and on (cluster, instance, peer) label_replace(haven_node_reachable == 1, "peer", "$1", "node", "(.*)")
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is down. Heartbeats use the other links."
          fix: "Run haven link on {{ $labels.instance }}, then check the link's cable, switch and firewall."

      # A reboot of the peer loses probes too, so the loss must last longer than the window.
      - alert: HavenLinkLossy
        expr: |
          increase(haven_link_probes_lost_total[5m]) / increase(haven_link_probes_total[5m]) > 0.01
          and haven_link_up == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} has {{ $value | humanizePercentage }} packet loss, which can cause false failovers."
          fix: "Run haven link, then check the cable and the switch."

      - alert: HavenGroupMoved
        expr: max by (cluster, group) (increase(haven_group_moves_total[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} has moved to another node."
          fix: "Run haven history {{ $labels.group }} to see why."

      - alert: HavenGroupFlapping
        expr: round(max by (cluster, group) (increase(haven_group_failovers_total[1h]))) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} has failed over {{ $value }} times within an hour."
          fix: "Run haven history {{ $labels.group }} to see why. To suspend failover meanwhile, run haven resource maintenance {{ $labels.group }}"

      - alert: HavenFenceDeviceFails
        expr: haven_fence_device_ok == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fence device {{ $labels.device }} fails its check from {{ $labels.instance }}, so fencing would fail."
          fix: "Check the device's address, credentials and network connection."

      - alert: HavenCheckFails
        expr: min by (cluster, check, node) (haven_check_ok{check!~".*/.*"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Health check {{ $labels.check }} is failing on node {{ $labels.node }} of cluster {{ $labels.cluster }}. Groups that need it avoid that node."
          fix: "Run haven check to see why."

      - alert: HavenServerDown
        expr: |
          max by (cluster, director, service, server) (
            haven_director_server_up == 0 and on (cluster, instance, director) haven_director_role{role=~"active|everywhere"} == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Real server {{ $labels.server }} behind {{ $labels.service }} of cluster {{ $labels.cluster }} is down."
          fix: "Run haven ipvs status to see why."

      - alert: HavenSchedulingLatency
        expr: |
          histogram_quantile(0.99, rate(haven_loop_lateness_seconds_bucket[5m])) > 0.2
          or histogram_quantile(0.99, rate(haven_check_lateness_seconds_bucket[5m])) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "havend on {{ $labels.instance }} has a scheduling latency of {{ $value | humanizeDuration }}. At deadtime the node is declared offline."
          fix: "Check the node's load, and whether a hypervisor is pausing it."

      - alert: HavenAlertDeliveryFailed
        expr: increase(haven_alerts_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Alert {{ $labels.alert }} on {{ $labels.instance }} could not be delivered by {{ $labels.via }}."
          fix: "Run haven alerts test on {{ $labels.instance }}."

      - alert: HavenMaintenanceForgotten
        expr: max by (cluster, group, node) (haven_problem{code="failover-suspended"})
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "A maintenance, a standby or a ban in cluster {{ $labels.cluster }} has kept a group from failing over for four hours."
          fix: "Run haven status to see which one, and how to end it."

      # Any other problem: a full disk, a file that differs, a clock that is wrong.
      - alert: HavenClusterDegraded
        expr: max by (cluster) (haven_problem{code!="failover-suspended"} and on (cluster, instance) haven_cluster_quorum == 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has had a problem for 15 minutes."
          fix: "Run haven status to see the cause and the fix."
