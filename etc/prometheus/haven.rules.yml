# Alerting rules for Prometheus. docs/how-to/prometheus.md says how to use them.
#
# Every series needs a label "cluster", set by the scrape configuration there. Without it, two
# clusters with a group "web" hide each other's faults. Cluster-wide rules query
# nodes with quorum only, because a node that is cut off has stale data.
#
#   critical   clients notice it, or soon will: page the operator
#   warning    it can wait until morning
#   info       post it to a chat channel
groups:
  - name: haven
    rules:
      - alert: HavenGone
        expr: sum by (cluster) (up{job="haven"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} answers Prometheus."
          do: "On any node: haven status. If it answers, check the network between Prometheus and the nodes."

      - alert: HavenNoQuorum
        expr: max by (cluster) (haven_cluster_quorum) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} sees a majority: nothing is started, and groups may have been stopped."
          do: "haven status says which nodes are missing. Bring them back, or the network between them."

      - alert: HavenGroupDown
        expr: |
          max by (cluster, group) (haven_group_wanted and on (cluster, instance) haven_cluster_quorum == 1) == 1
          unless on (cluster, group) (haven_group_state{state=~"running|blocked"} and on (cluster, instance) haven_cluster_quorum == 1)
          unless on (cluster, group) haven_group_maintenance == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} does not run."
          do: "haven status --why"

      - alert: HavenGroupBlocked
        expr: max by (cluster, group) (haven_group_state{state="blocked"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A resource of group {{ $labels.group }} of cluster {{ $labels.cluster }} could not be stopped, so the group starts nowhere."
          do: "haven status names the resource. Make sure that it has stopped, then: haven resource cleanup {{ $labels.group }}"

      # Count running groups only: a cut-off node still reports owning a group that it stopped.
      - alert: HavenTwoOwners
        expr: count by (cluster, group) (haven_group_here == 1 and on (cluster, instance, group) haven_group_state{state="running"}) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} runs on two nodes."
          do: "The nodes do not hear each other: haven link on both. When they do, one of them stops the group by itself."

      - alert: HavenFencingFails
        expr: max by (cluster, node) (haven_node_fencing_pending) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} has to be fenced, and is not known to be off yet."
          do: "Check the machine. Only if you have made sure that it is off: haven node confirm-fenced {{ $labels.node }}"

      - alert: HavenDirectorDown
        expr: |
          max by (cluster, director, service) (
            haven_director_service_quorum_lost == 1 and on (cluster, instance, director) haven_director_role{role=~"active|everywhere"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Too few servers are up behind {{ $labels.service }} of cluster {{ $labels.cluster }}."
          do: "haven ipvs status says why each is down."

      - alert: HavenCommitsWait
        expr: max by (cluster, group) (haven_database_exposure{exposure="waiting"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Commits to database {{ $labels.group }} of cluster {{ $labels.cluster }} wait for a replica."
          do: "haven database {{ $labels.group }} says how to get one back."

      - alert: HavenPrimaryAlone
        expr: max by (cluster, group) (haven_database_exposure{exposure="alone"} and on (cluster, instance) haven_cluster_quorum == 1) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Database {{ $labels.group }} of cluster {{ $labels.cluster }} has no replica in sync, so it cannot fail over."
          do: "haven database {{ $labels.group }} says how to get one back."

      - alert: HavenReplicaLags
        expr: max by (cluster, group, node) (haven_database_replica_lag_seconds and on (cluster, instance) haven_cluster_quorum == 1) >= 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica of {{ $labels.group }} on {{ $labels.node }} of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind."
          do: "Look for load, locks and a slow disk on that node."

      - alert: HavenDataKeptAside
        expr: max by (cluster, group, node) (haven_database_kept_aside) > 0
        labels: {severity: info}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} keeps data of {{ $labels.group }} aside that the primary may lack."
          do: "haven database {{ $labels.group }} says where. Remove it when you no longer need it."

      - alert: HavenNodeLost
        expr: max by (cluster, node) (haven_node_in_contact and on (cluster, instance) haven_cluster_quorum == 1) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is not in cluster {{ $labels.cluster }}. The other nodes run its groups, with less redundancy."
          do: "Is it powered on? Then run on that node: systemctl status havend"

      # All links of a lost node are down: HavenNodeLost reports that once.
      - alert: HavenLinkDown
        expr: |
          haven_link_up == 0
          and on (cluster, instance, peer) label_replace(haven_node_in_contact == 1, "peer", "$1", "node", "(.*)")
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is down. Heartbeats use the other links."
          do: "Run haven link on that node; then check the cable, switch and firewall of that link."

      - alert: HavenLinkLossy
        expr: |
          increase(haven_link_probes_lost_total[10m]) / increase(haven_link_probes_total[10m]) > 0.01
          and haven_link_up == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} loses {{ $value | humanizePercentage }} of its packets."
          do: "Packet loss can cause needless failovers. Run haven link; then check the cable and the switch."

      - alert: HavenGroupMoved
        expr: max by (cluster, group) (increase(haven_group_moves_total[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} has moved to another node."
          do: "haven history {{ $labels.group }} says why."

      - alert: HavenGroupFlapping
        expr: max by (cluster, group) (increase(haven_group_moves_total[1h])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of cluster {{ $labels.cluster }} has moved {{ $value | humanize }} times within an hour."
          do: "haven history {{ $labels.group }} says why. To keep it where it is meanwhile: haven resource maintenance {{ $labels.group }}"

      - alert: HavenFenceDeviceFails
        expr: haven_fence_device_ok == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fence device {{ $labels.device }} does not work from {{ $labels.instance }}. It would fail when it is needed."
          do: "Check its address, its password and the network to it."

      - alert: HavenCheckFails
        expr: min by (cluster, check, node) (haven_check_ok{check!~".*/.*"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Check {{ $labels.check }} fails on node {{ $labels.node }} of cluster {{ $labels.cluster }}: groups that need it go elsewhere."
          do: "haven check says why."

      - alert: HavenServerDown
        expr: |
          max by (cluster, director, service, server) (
            haven_director_server_up == 0 and on (cluster, instance, director) haven_director_role{role=~"active|everywhere"} == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} behind {{ $labels.service }} of cluster {{ $labels.cluster }} is down."
          do: "haven ipvs status says why."

      - alert: HavenBusy
        expr: |
          histogram_quantile(0.99, rate(haven_loop_lateness_seconds_bucket[5m])) > 0.2
          or histogram_quantile(0.99, rate(haven_check_lateness_seconds_bucket[5m])) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The daemon on {{ $labels.instance }} is {{ $value | humanizeDuration }} late. If the delay nears deadtime, the node counts as lost."
          do: "Check the load on that machine, and whether a hypervisor pauses it."

      - alert: HavenNobodyTold
        expr: increase(haven_alerts_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Alert {{ $labels.alert }} on {{ $labels.instance }} could not be delivered by {{ $labels.via }}."
          do: "Run on that node: haven alerts test"

      - alert: HavenMaintenanceForgotten
        expr: |
          max by (cluster) (haven_cluster_maintenance) == 1
          or max by (cluster, group) (haven_group_maintenance) == 1
          or max by (cluster, node) (haven_node_state{state="maintenance"}) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Maintenance in cluster {{ $labels.cluster }} has lasted for four hours. Groups in maintenance do not fail over."
          do: "haven status shows what is in maintenance, and the command that ends it."

      # Any other problem: a full disk, a file that differs, a clock that is wrong.
      - alert: HavenAmiss
        expr: max by (cluster) (haven_health and on (cluster, instance) haven_cluster_quorum == 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "There is a problem in cluster {{ $labels.cluster }}."
          do: "haven status shows the problem and its remedy."
