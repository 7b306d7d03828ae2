# promtool test rules haven.rules.test.yml
#
# Firing alerts are read from Prometheus' series ALERTS. Values use promtool's notation:
# 1x40 is 1, forty-one times; 0+1x40 rises by one each time.
rule_files: [haven.rules.yml]
evaluation_interval: 15s

tests:
  - name: healthy cluster
    interval: 15s
    input_series:
      - {series: 'up{cluster="office",instance="n1",job="haven"}', values: 1x240}
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 1x240}
      - {series: 'haven_health{cluster="office",instance="n1"}', values: 0x240}
      - {series: 'haven_group_wanted{cluster="office",instance="n1",group="web"}', values: 1x240}
      - {series: 'haven_group_here{cluster="office",instance="n1",group="web"}', values: 1x240}
      - {series: 'haven_group_state{cluster="office",instance="n1",group="web",state="running"}', values: 1x240}
      - {series: 'haven_group_maintenance{cluster="office",instance="n1",group="web"}', values: 0x240}
      - {series: 'haven_group_moves_total{cluster="office",instance="n1",group="web"}', values: 0x240}
      - {series: 'haven_cluster_maintenance{cluster="office",instance="n1"}', values: 0x240}
      - {series: 'haven_node_reachable{cluster="office",instance="n1",node="n2"}', values: 1x240}
      - {series: 'haven_node_fencing_pending{cluster="office",instance="n1",node="n2"}', values: 0x240}
      - {series: 'haven_fence_device_ok{cluster="office",instance="n1",agent="fence_apc",device="pdu"}', values: 1x240}
      - {series: 'haven_link_up{cluster="office",instance="n1",link="0",peer="n2"}', values: 1x240}
      - {series: 'haven_link_probes_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0+100x240}
      - {series: 'haven_link_probes_lost_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0x240}
      - {series: 'haven_alerts_failed_total{cluster="office",instance="n1",alert="ops",via="mail"}', values: 0x240}
      # The standby director sees a server as down; only the active director counts.
      - {series: 'haven_director_role{cluster="office",instance="n1",director="www",role="standby"}', values: 1x240}
      - {series: 'haven_director_server_up{cluster="office",instance="n1",director="www",service="tcp 10.0.0.100:80",server="10.0.0.21:80"}', values: 0x240}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 1h, exp_samples: []}

  # In "office", n1 is isolated: it has stopped web, but still reports owning it. n2 runs it.
  # In "lab", a group of the same name is down, and another one is blocked.
  - name: two clusters with groups of one name
    interval: 15s
    input_series:
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 0x40}
      - {series: 'haven_cluster_quorum{cluster="office",instance="n2"}', values: 1x40}
      - {series: 'haven_node_reachable{cluster="office",instance="n1",node="n2"}', values: 0x40}
      - {series: 'haven_node_reachable{cluster="office",instance="n2",node="n1"}', values: 0x40}
      - {series: 'haven_link_up{cluster="office",instance="n2",link="0",peer="n1"}', values: 0x40}
      - {series: 'haven_group_wanted{cluster="office",instance="n1",group="web"}', values: 1x40}
      - {series: 'haven_group_wanted{cluster="office",instance="n2",group="web"}', values: 1x40}
      - {series: 'haven_group_here{cluster="office",instance="n1",group="web"}', values: 1x40}
      - {series: 'haven_group_here{cluster="office",instance="n2",group="web"}', values: 1x40}
      - {series: 'haven_group_state{cluster="office",instance="n1",group="web",state="unknown"}', values: 1x40}
      - {series: 'haven_group_state{cluster="office",instance="n2",group="web",state="running"}', values: 1x40}
      - {series: 'haven_cluster_quorum{cluster="lab",instance="l1"}', values: 1x40}
      - {series: 'haven_group_wanted{cluster="lab",instance="l1",group="web"}', values: 1x40}
      - {series: 'haven_group_wanted{cluster="lab",instance="l1",group="db"}', values: 1x40}
      - {series: 'haven_group_state{cluster="lab",instance="l1",group="web",state="failed"}', values: 1x40}
      - {series: 'haven_group_state{cluster="lab",instance="l1",group="db",state="blocked"}', values: 1x40}
    promql_expr_test:
      - expr: sum by (alertname, cluster, group, node) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HavenNodeLost", cluster="office", node="n1"}', value: 1}
          - {labels: '{alertname="HavenGroupDown", cluster="lab", group="web"}', value: 1}
          - {labels: '{alertname="HavenGroupBlocked", cluster="lab", group="db"}', value: 1}
    alert_rule_test:
      - alertname: HavenGroupDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: lab, group: web}
            exp_annotations: {summary: Group web of cluster lab is DOWN., fix: Run haven status to see the cause.}

  - name: a group in maintenance alerts only after four hours
    interval: 1m
    input_series:
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 1x300}
      - {series: 'haven_group_wanted{cluster="office",instance="n1",group="web"}', values: 1x300}
      - {series: 'haven_group_state{cluster="office",instance="n1",group="web",state="failed"}', values: 1x300}
      - {series: 'haven_group_maintenance{cluster="office",instance="n1",group="web"}', values: 1x300}
      - {series: 'haven_health{cluster="office",instance="n1"}', values: 1x300}
      - {series: 'haven_problem{cluster="office",instance="n1",code="failover-suspended",group="web",resource="",node="",peer="",part="maintenance"}', values: 1x300}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3h, exp_samples: []}
      - expr: sum by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 4h10m
        exp_samples:
          - {labels: '{alertname="HavenMaintenanceForgotten", group="web"}', value: 1}

  - name: split brain
    interval: 15s
    input_series:
      - {series: 'haven_group_here{cluster="office",instance="n1",group="web"}', values: 1x40}
      - {series: 'haven_group_here{cluster="office",instance="n2",group="web"}', values: 0x10 1x30}
      - {series: 'haven_group_state{cluster="office",instance="n1",group="web",state="running"}', values: 1x40}
      - {series: 'haven_group_state{cluster="office",instance="n2",group="web",state="running"}', values: 1x40}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3m, exp_samples: []}
      - expr: sum by (alertname, cluster, group) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HavenSplitBrain", cluster="office", group="web"}', value: 1}

  - name: quorum loss, then all nodes unreachable
    interval: 15s
    input_series:
      - {series: 'up{cluster="office",instance="n1",job="haven"}', values: 1x20 0x60}
      - {series: 'up{cluster="office",instance="n2",job="haven"}', values: 0x80}
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 0x20 stale}
    promql_expr_test:
      - expr: sum by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="HavenNoQuorum", cluster="office"}', value: 1}]
      - expr: sum by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="HavenClusterUnreachable", cluster="office"}', value: 1}]

  - name: fencing, a fence device and a health check fail
    interval: 15s
    input_series:
      - {series: 'haven_check_ok{cluster="office",instance="n1",check="haproxy",node="n1"}', values: 0x40}
      - {series: 'haven_node_fencing_pending{cluster="office",instance="n1",node="n2"}', values: 1x40}
      - {series: 'haven_fence_device_ok{cluster="office",instance="n1",agent="fence_apc",device="pdu"}', values: 0x40}
    promql_expr_test:
      - expr: sum by (alertname, node, device) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="HavenCheckFails", node="n1"}', value: 1}
          - {labels: '{alertname="HavenFencingFails", node="n2"}', value: 1}
          - {labels: '{alertname="HavenFenceDeviceFails", device="pdu"}', value: 1}

  - name: a service keeps running although its check fails on one node after the other
    interval: 15s
    input_series:
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 1x40}
      - {series: 'haven_check_ok{cluster="office",instance="n1",check="web/nginx",node="n1"}', values: 1 0 stale}
      - {series: 'haven_check_ok{cluster="office",instance="n1",check="web/nginx",node="n2"}', values: _ _ 0x20 1x10}
      - {series: 'haven_check_ok{cluster="office",instance="n1",check="mail/postfix",node="n1"}', values: 1x40}
    promql_expr_test:
      - expr: sum by (alertname, check, severity) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="HavenServiceUnhealthy", check="web/nginx", severity="critical"}', value: 1}]
      - expr: ALERTS{alertstate="firing"}
        eval_time: 8m
        exp_samples: []

  - name: one link of two is down, and the other one loses packets
    interval: 15s
    input_series:
      - {series: 'haven_node_reachable{cluster="office",instance="n1",node="n2"}', values: 1x80}
      - {series: 'haven_link_up{cluster="office",instance="n1",link="0",peer="n2"}', values: 1x80}
      - {series: 'haven_link_up{cluster="office",instance="n1",link="1",peer="n2"}', values: 0x80}
      - {series: 'haven_link_probes_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0+100x80}
      - {series: 'haven_link_probes_total{cluster="office",instance="n1",link="1",peer="n2"}', values: 0+100x80}
      - {series: 'haven_link_probes_lost_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0+5x80}
      - {series: 'haven_link_probes_lost_total{cluster="office",instance="n1",link="1",peer="n2"}', values: 0+100x80}
    promql_expr_test:
      - expr: sum by (alertname, link, peer) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HavenLinkLossy", link="0", peer="n2"}', value: 1}
          - {labels: '{alertname="HavenLinkDown", link="1", peer="n2"}', value: 1}

  - name: a reboot of the peer is no packet loss
    interval: 15s
    input_series:
      - {series: 'haven_link_up{cluster="office",instance="n1",link="0",peer="n2"}', values: 1x19 0x3 1x80}
      - {series: 'haven_link_probes_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0+15x104}
      - {series: 'haven_link_probes_lost_total{cluster="office",instance="n1",link="0",peer="n2"}', values: 0x19 15+15x3 60x80}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[25m])
        eval_time: 25m
        exp_samples: []

  - name: a rolling reboot and one failover are no flapping
    interval: 1m
    input_series:
      - {series: 'haven_group_moves_total{cluster="office",instance="n1",group="web"}', values: 0x9 1x9 2x9 3x60}
      - {series: 'haven_group_failovers_total{cluster="office",instance="n1",group="web"}', values: 0x29 1x60}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 50m
        exp_samples: []

  # Both nodes count each move. One move is reported; three failovers in an hour are too many.
  - name: a flapping group
    interval: 1m
    input_series:
      - {series: 'haven_group_moves_total{cluster="office",instance="n1",group="web"}', values: 0x9 1x9 2x9 3x60}
      - {series: 'haven_group_moves_total{cluster="office",instance="n2",group="web"}', values: 0x9 1x9 2x9 3x60}
      - {series: 'haven_group_failovers_total{cluster="office",instance="n1",group="web"}', values: 0x9 1x9 2x9 3x60}
      - {series: 'haven_group_failovers_total{cluster="office",instance="n2",group="web"}', values: 0x9 1x9 2x9 3x60}
    alert_rule_test:
      - alertname: HavenGroupFlapping
        eval_time: 50m
        exp_alerts:
          - exp_labels: {cluster: office, group: web, severity: warning}
            exp_annotations:
              summary: Group web of cluster office has failed over 3 times within an hour.
              fix: Run haven history web to see why. To suspend failover meanwhile, run haven resource maintenance web
    promql_expr_test:
      - expr: sum by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="HavenGroupMoved", group="web"}', value: 1}]
      - expr: sum by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{alertname="HavenGroupFlapping", group="web"}', value: 1}]

  # The primary of "moved" is alone for a moment only.
  - name: databases in trouble
    interval: 15s
    input_series:
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 1x40}
      - {series: 'haven_database_exposure{cluster="office",instance="n1",group="books",exposure="waiting"}', values: 1x40}
      - {series: 'haven_database_exposure{cluster="office",instance="n1",group="shop",exposure="alone"}', values: 1x40}
      - {series: 'haven_database_exposure{cluster="office",instance="n1",group="moved",exposure="alone"}', values: _x23 1 stale}
      - {series: 'haven_database_replica_lag_seconds{cluster="office",instance="n1",group="cache",node="n2"}', values: 30x40}
      - {series: 'haven_database_diverged_backups{cluster="office",instance="n1",group="shop",node="n2"}', values: 1x40}
    promql_expr_test:
      - expr: sum by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HavenCommitsWait", group="books"}', value: 1}
          - {labels: '{alertname="HavenPrimaryAlone", group="shop"}', value: 1}
          - {labels: '{alertname="HavenReplicaLags", group="cache"}', value: 1}
          - {labels: '{alertname="HavenDataKeptAside", group="shop"}', value: 1}

  - name: a director that has lost its servers
    interval: 15s
    input_series:
      - {series: 'haven_director_role{cluster="office",instance="n1",director="www",role="active"}', values: 1x40}
      - {series: 'haven_director_service_quorum_lost{cluster="office",instance="n1",director="www",service="tcp 10.0.0.100:80"}', values: 1x40}
      - {series: 'haven_director_server_up{cluster="office",instance="n1",director="www",service="tcp 10.0.0.100:80",server="10.0.0.21:80"}', values: 0x40}
    promql_expr_test:
      - expr: sum by (alertname, director, server) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HavenDirectorDown", director="www"}', value: 1}
          - {labels: '{alertname="HavenServerDown", director="www", server="10.0.0.21:80"}', value: 1}

  - name: scheduling latency, undelivered mail and a lasting warning
    interval: 15s
    input_series:
      - {series: 'haven_loop_lateness_seconds_bucket{cluster="office",instance="n1",le="0.128"}', values: 0+90x80}
      - {series: 'haven_loop_lateness_seconds_bucket{cluster="office",instance="n1",le="0.256"}', values: 0+100x80}
      - {series: 'haven_loop_lateness_seconds_bucket{cluster="office",instance="n1",le="+Inf"}', values: 0+100x80}
      - {series: 'haven_alerts_failed_total{cluster="office",instance="n1",alert="ops",via="mail"}', values: 0x10 1x70}
      - {series: 'haven_cluster_quorum{cluster="office",instance="n1"}', values: 1x80}
      - {series: 'haven_problem{cluster="office",instance="n1",code="node-clock",group="",resource="",node="n2",peer="",part=""}', values: 1x80}
    promql_expr_test:
      - expr: sum by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="HavenSchedulingLatency", cluster="office"}', value: 1}
          - {labels: '{alertname="HavenAlertDeliveryFailed", cluster="office"}', value: 1}
          - {labels: '{alertname="HavenClusterDegraded", cluster="office"}', value: 1}
