# Alerts for Regrow: see docs/guide/monitoring.md. `severity: critical` is worth waking somebody for, `warning` can wait for
# the morning. `job="regrow"` is the job_name in Prometheus' scrape_configs.
#
# The sums without `instance` are for metrics that only the leader has: an alert goes on when another agent leads.
groups:
  - name: regrow
    rules:
      - alert: RegrowAgentDown
        expr: up{job="regrow"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer. On another node, type: regrow node ls"
          description: >-
            If the whole node has failed, its instances are started on other nodes. If only the agent has ended, they go on,
            and nothing restarts them: `journalctl -u regrow` on the node has the reason.

      - alert: RegrowStoreUnreachable
        expr: regrow_store_reachable == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The store does not answer the agent at {{ $labels.instance }}. There, type: regrow status"
          description: >-
            Instances go on and keep their traffic, but none is restarted or replaced until the store is back. The first lines
            of `regrow status` say since when and why; `regrow store status` shows the store's members.

      - alert: RegrowGroupDown
        expr: >-
          sum without (instance) (regrow_group_instances_healthy) == 0
          and sum without (instance) (regrow_group_instances_wanted) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No instance of group {{ $labels.group }} is healthy. Type: regrow explain group/{{ $labels.group }}"

      - alert: RegrowGroupIncomplete
        expr: >-
          sum without (instance) (regrow_group_instances_healthy)
          < sum without (instance) (regrow_group_instances_wanted)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} has too few healthy instances: {{ $value }}. Type: regrow explain group/{{ $labels.group }}"

      - alert: RegrowInstancesKeepFailing
        expr: sum without (instance) (increase(regrow_instance_failures_total[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "Instances of group {{ $labels.group }} fail again and again. Type: regrow explain group/{{ $labels.group }}"
          description: "`regrow logs {{ $labels.group }}` shows what they printed."

      - alert: RegrowProxyDown
        expr: regrow_proxy_up == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The proxy at {{ $labels.instance }} does not serve as the spec says. There, type: regrow doctor"

      - alert: RegrowCertificateFailing
        expr: max without (instance) (regrow_route_certificate_failures) > 0
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.domain }} gets no new certificate. Type: regrow route ls"

      - alert: RegrowTemplateRefused
        expr: sum without (instance) (regrow_templates{state="refused"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "New files of template {{ $labels.template }} are refused on {{ $value }} nodes. Type: regrow explain template/{{ $labels.template }}"
          description: >-
            The last good files stay in place. A load balancer that reads them does not learn of new endpoints.

      - alert: RegrowChangesHeld
        expr: sum without (instance) (regrow_changes_held) > 0
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "The limit {{ $labels.limit }} has held back {{ $value }} changes for an hour. Type: regrow status"
          description: "The end of `regrow status` lists them with the reasons. `regrow resume` ends a forgotten pause."

      - alert: RegrowStoreMemberFailed
        expr: sum without (instance) (regrow_store_members{state="failed"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} members of the store have failed, so fewer others may. Type: regrow store status"
          description: "If another node is free, it takes the member's place once the node has been failed for 10 minutes."

      - alert: RegrowNodeSick
        expr: regrow_node_problems > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The node at {{ $labels.instance }} has a problem. Type: regrow node ls"
          description: "Its disk is full, it cannot start a group, or its certificate is not renewed. `regrow doctor` has the fix."

      - alert: RegrowBackupTooOld
        expr: time() - regrow_backup_last_success_timestamp_seconds > 2 * regrow_backup_interval_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The agent at {{ $labels.instance }} has missed two backups of the store. Type: regrow store status"
          description: "`regrow store status` has the reason, and the newest backup of each node."

      - alert: RegrowDataBackupFailing
        expr: regrow_data_backup_failing == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The backups of {{ $labels.slot }} are late, fail or are damaged. Type: regrow backup ls"
          description: "`regrow backup ls` has the reason, and the age of the last backup."

      - alert: RegrowStoreNearlyFull
        expr: >-
          sum without (instance) (regrow_store_used_bytes)
          / sum without (instance) (regrow_store_quota_bytes) > 0.9
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The store has used {{ $value | humanizePercentage }} of its quota. Type: regrow store status"
          description: >-
            When it is full, it refuses new keys of users. Delete keys, or raise --quota-backend-bytes.
