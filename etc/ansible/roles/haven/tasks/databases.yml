# These tasks run on one node. They give a replicated database its replicas, but only on servers without any data of an
# application. So a run replaces no data, and leaves a database that has its replicas alone.

- name: Wait until the database servers have reported
  ansible.builtin.command: haven --json status
  register: haven_status_result
  until: haven_servers | selectattr('state', 'in', ['unknown', 'detached']) | list | length == 0
  retries: 15
  delay: 2
  changed_when: false
  check_mode: false
  ignore_errors: true # a server that is down does not keep the others from being set up
  no_log: true # it is long

- name: Report which database servers would become replicas
  ansible.builtin.debug:
    msg: "{{ item.node }} would get a copy of {{ item.group }} from {{ item.primary }}"
  loop: "{{ haven_empty_servers }}"
  changed_when: true
  when: ansible_check_mode

- name: Prepare the primaries for their new replicas
  ansible.builtin.command:
    argv: "{{ ['haven', 'database', 'prepare', item.0] + (['--yes'] if haven_force | bool else []) }}"
  delegate_to: "{{ item.1.0.primary }}"
  loop: "{{ haven_empty_servers | groupby('group') | map('list') | list }}"
  loop_control:
    label: "{{ item.0 }}"
  when: not ansible_check_mode

- name: Copy the databases to the empty servers
  ansible.builtin.command:
    argv: [haven, database, copy, "{{ item.group }}"]
  delegate_to: "{{ item.node }}"
  loop: "{{ haven_empty_servers }}"
  when: not ansible_check_mode

- name: Check that no other server needs a copy
  ansible.builtin.fail:
    msg: >-
      The server of {{ item.group }} on {{ item.node }} is no replica of {{ item.primary }}, and has data that the role does
      not replace. See `haven database`. To move that data aside, run `haven database prepare {{ item.group }}` on
      {{ item.primary }}, and then `haven database copy {{ item.group }}` on {{ item.node }}.
  loop: "{{ haven_servers | selectattr('state', 'in', ['other-data', 'detached']) | list }}"
