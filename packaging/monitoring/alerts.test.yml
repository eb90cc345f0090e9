# promtool test rules alerts.test.yml
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: connections that are refused or not answered
    interval: 1m
    input_series:
      # The client's node counts attempts, the server's node refusals.
      - series: skein_connection_attempts_total{source="web", destination="db", instance="node1"}
        values: 0+60x30
      - series: skein_connection_unanswered_total{source="web", destination="db", instance="node1"}
        values: 0+3x30
      - series: skein_connection_refusals_total{source="web", destination="db", instance="node2"}
        values: 0+3x30
      - series: skein_connection_attempts_total{source="outside", destination="web", instance="node1"}
        values: 0+600x30
      - series: skein_connection_unanswered_total{source="outside", destination="web", instance="node1"}
        values: 0x30
      - series: skein_connection_refusals_total{source="outside", destination="web", instance="node1"}
        values: 0+6x30
      # The doctor passes again after 20 minutes.
      - series: skein_findings{check="traffic", severity="fail", instance="node1"}
        values: 1x20 0x10
    alert_rule_test:
      - eval_time: 25m
        alertname: SkeinConnectionsFail
      - eval_time: 3m
        alertname: SkeinConnectionsFail
      - eval_time: 15m
        alertname: SkeinConnectionsFail
        exp_alerts:
          - exp_labels: { severity: critical, source: web, destination: db }
            exp_annotations:
              summary: 10% of the connections from web to db fail
              runbook: skein trace web db

  - name: lost packets
    interval: 1m
    input_series:
      - series: skein_tcp_retransmits_total{source="web", destination="db"}
        values: 0+30x30
      - series: skein_sent_packets_total{source="web", destination="db", protocol="tcp"}
        values: 0+1000x30
      - series: skein_findings{check="traffic", severity="warn", instance="node1"}
        values: 1x30
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinPacketsLost
        exp_alerts:
          - exp_labels: { severity: warning, source: web, destination: db }
            exp_annotations:
              summary: web sends 3% of its packets to db again
              runbook: skein doctor --only host,tunnel,mtu

  - name: warnings, and checks that cannot run
    interval: 1m
    input_series:
      - series: skein_findings{check="services", severity="warn", instance="node1"}
        values: 1x30
      - series: skein_doctor_verdict{verdict="unknown", instance="node1"}
        values: 0x30
      - series: skein_doctor_verdict{verdict="unknown", instance="node2"}
        values: 1x30
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinWarning
        exp_alerts:
          - exp_labels: { severity: warning, check: services }
            exp_annotations:
              summary: skein doctor reports 1 warnings of the check services
              runbook: skein doctor --only services
      - eval_time: 10m
        alertname: SkeinNotChecked
        exp_alerts:
          - exp_labels: { severity: warning, instance: node2 }
            exp_annotations:
              summary: skein doctor on node2 cannot run all checks
              runbook: skein doctor

  - name: findings, addresses and limits
    interval: 1m
    input_series:
      - series: skein_findings{check="tunnel", severity="fail", instance="node1"}
        values: 2x30
      - series: skein_findings{check="", severity="fail", instance="node2"}
        values: 0x30
      - series: skein_network_addresses{network="shop", state="used", instance="node1"}
        values: 240x30
      - series: skein_network_addresses{network="shop", state="free", instance="node1"}
        values: 13x30
      - series: skein_network_addresses{network="shop", state="free", instance="node2"}
        values: 13x30
      - series: skein_sent_packets_total{source="other", destination="other", protocol="other", instance="node1"}
        values: 0+10x60
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinFinding
        exp_alerts:
          - exp_labels: { severity: critical, check: tunnel }
            exp_annotations:
              summary: skein doctor reports 2 findings of the check tunnel
              runbook: skein doctor --only tunnel
      - eval_time: 10m
        alertname: SkeinNetworkAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, network: shop }
            exp_annotations:
              summary: network shop has 5.138% of its addresses left
              runbook: docker network inspect shop
      - eval_time: 40m
        alertname: SkeinTrafficNotCounted
        exp_alerts:
          - exp_labels: { severity: info, instance: node1 }
            exp_annotations:
              summary: node1 has more pairs of endpoints than it can count
              runbook: skein flows --tasks --filter node=node1
