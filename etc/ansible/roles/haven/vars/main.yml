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

# The servers in this play that are to be replicas of a running database. An empty one and one with other data need a copy.
haven_servers: "{{ haven_server_lines | from_yaml or [] }}"
haven_empty_servers: "{{ haven_servers | selectattr('state', 'eq', 'empty') | list }}"
haven_server_lines: |
  # a list
  {% for group in haven_status.groups | default([]) if group.state == 'running' and group.database.primary is defined %}
  {% for server in group.database.servers if server.node != group.database.primary and server.node in ansible_play_batch %}
  - group: {{ group.name | to_json }}
    node: {{ server.node | to_json }}
    primary: {{ group.database.primary | to_json }}
  {% if server.connected | default(false) or server.role | default('') in ['copying', 'rewinding'] %}
    state: replica
  {% elif server.foreign | default(false) or server.needs_copy | default(false) %}
    state: {{ 'empty' if server.empty | default(false) else 'other-data' }}
  {% elif server.role | default('') == 'detached' %}
    # A machine from the same image as the primary's shows that it needs a copy only once the primary is prepared.
    state: {{ 'empty' if server.empty | default(false) else 'detached' }}
  {% else %}
    state: unknown
  {% endif %}
  {% endfor %}
  {% endfor %}
