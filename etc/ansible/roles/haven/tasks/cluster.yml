# These tasks run on one node.

- name: Report which machines would become nodes
  ansible.builtin.debug:
    msg: "{{ haven_new | join(', ') }} would become part of {{ haven_cluster }}"
  changed_when: true
  when: ansible_check_mode and haven_new | length > 0

- name: Add the new machines
  when: not ansible_check_mode
  block:
    - name: Create the cluster
      ansible.builtin.command:
        argv: "{{ ['haven', 'init', '--name', haven_cluster] + haven_address_options }}"
      register: haven_result
      failed_when: false
      no_log: true # it prints a token
      when: not haven_is_node

    - name: Check that the cluster is created
      ansible.builtin.fail:
        msg: "{{ haven_result.stderr | default(haven_result.msg) }}"
      when: not haven_is_node and haven_result.rc != 0

    - name: Let the machines join, one at a time
      ansible.builtin.include_tasks: join.yml
      loop: "{{ haven_new | reject('eq', inventory_hostname) | list }}"
      loop_control:
        loop_var: haven_guest

- name: Configure the cluster
  when: haven_is_node or not ansible_check_mode
  block:
    - name: Ask for the active configuration
      ansible.builtin.command: haven --json status
      register: haven_before
      changed_when: false
      failed_when: false
      check_mode: false
      no_log: true # it is long

    - name: Apply the configuration
      ansible.builtin.command:
        argv: >-
          {{ ['haven', 'configure', 'apply', '--exit-code', '-']
             + (['--dry-run'] if ansible_check_mode else []) + (['--force'] if haven_force | bool else []) }}
        stdin: "{{ lookup('ansible.builtin.template', haven_template, convert_data=false) }}"
      check_mode: false
      register: haven_result
      changed_when: haven_result.rc == 2
      failed_when: false
      no_log: true # the file may have passwords

    - name: Report the changes
      ansible.builtin.debug:
        msg: "{{ haven_result.stdout_lines + haven_result.stderr_lines }}"
      when: haven_result.rc == 2 and haven_result.stdout | length > 0

    # An apply also fails if a group does not start with the new configuration.
    - name: Find out whether the configuration has changed all the same
      ansible.builtin.command: haven --json status
      register: haven_status_result
      changed_when: haven_status.digest | default('') != ((haven_before.stdout or '{}') | from_json).digest | default('')
      failed_when: false
      no_log: true
      when: haven_result.rc not in [0, 2]

    - name: Check that the configuration is applied
      ansible.builtin.fail:
        msg: "{{ haven_result.stdout_lines + haven_result.stderr_lines + [haven_result.msg] }}"
      # Ansible reports 2 as well if the program is missing.
      when: haven_result.rc not in [0, 2] or haven_result.stdout | length == 0

    - name: Set up the replicated databases
      ansible.builtin.import_tasks: databases.yml
