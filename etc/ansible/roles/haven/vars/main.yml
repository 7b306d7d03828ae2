# Ansible evaluates these at each use, so they follow the latest results of versions.yml and wait.yml.

haven_status: "{{ (haven_status_result.stdout or '{}') | from_json }}"
haven_nodes: "{{ haven_status.nodes | default([]) }}"
haven_running_groups: "{{ haven_status.groups | default([]) | selectattr('state', 'eq', 'running') | map(attribute='name') | list }}"

# The version of the package, and that of the daemon. The latter is empty while the daemon does not answer.
haven_installed: "{{ haven_version_result.stdout.split()[1] }}"
haven_running: >-
  {{ haven_nodes | selectattr('name', 'eq', haven_status.node | default(''))
     | map(attribute='member.version', default='') | first | default('') }}
haven_daemon_is_stale: "{{ haven_running not in ['', haven_installed] }}"

haven_outdated: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('haven_is_outdated', 'defined')
     | selectattr('haven_is_outdated') | map(attribute='inventory_hostname') | list }}

# Why the upgrade must not go on. A renewal that has failed halfway leaves its node in maintenance mode.
haven_obstacles: "{{ haven_obstacle_lines.splitlines() | map('trim') | select | list }}"
haven_obstacle_lines: |
  {% if not haven_nodes %}
    havend does not answer
  {% elif haven_running != haven_expected_version | default(haven_running) %}
    havend still has the version {{ haven_running }}
  {% elif haven_expects_cluster | default(true) %}
    {% if not haven_status.quorum %}
      there is no quorum
    {% endif %}
    {% for node in haven_nodes if node.voter or node.name == haven_status.node %}
      {% if node.state not in ['online', 'standby', 'maintenance'] %}
        {{ node.name }} is {{ node.state }}
      {% elif node.maintenance | default(false) and not haven_status.maintenance | default(false) %}
        {{ node.name }} is in maintenance mode, which `haven node ready {{ node.name }}` ends
      {% endif %}
    {% endfor %}
    {% for group in haven_expected_groups | default([]) | difference(haven_running_groups) %}
      the group {{ group }} is no longer running
    {% endfor %}
  {% endif %}
