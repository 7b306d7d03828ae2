# In maintenance mode the members need no contact with each other. That allows an upgrade from 0.4.0, whose messages differ.

- name: Upgrade {{ haven_member }}
  when: inventory_hostname == haven_member
  any_errors_fatal: true
  block:
    - name: Look at the daemon
      ansible.builtin.import_tasks: versions.yml

    - name: Note whether the cluster is in maintenance mode
      ansible.builtin.set_fact:
        haven_is_rolling: "{{ not haven_status.maintenance | default(false) }}"

    - name: Wait until the cluster can spare the daemon
      ansible.builtin.include_tasks: wait.yml
      vars:
        haven_failure: The upgrade has stopped before {{ haven_member }}
      when: haven_is_rolling

    - name: Make sure that the version allows a rolling upgrade
      ansible.builtin.assert:
        that: not (haven_is_rolling and haven_running is match('0\.[0-4]\.'))
        fail_msg: >-
          {{ haven_member }} runs Haven {{ haven_running }}, which cannot be upgraded one member at a time.
          Run `haven node maintenance --all`, then this playbook, and then `haven node ready --all`.
          See /usr/share/doc/haven/how-to/upgrade.md.
        quiet: true

    - name: Note which groups are running
      ansible.builtin.set_fact:
        haven_groups_before: "{{ haven_running_groups }}"

    - name: Install the new package
      ansible.builtin.import_tasks: install.yml

    - name: Compare the daemon with the package
      ansible.builtin.import_tasks: versions.yml

    # The package runs this command too, but is installed even if the command fails.
    - name: Switch to the new daemon
      ansible.builtin.command: haven node renew
      when: haven_daemon_is_stale

    - name: Wait until the member is back
      ansible.builtin.include_tasks: wait.yml
      vars:
        haven_failure: The upgrade has stopped at {{ haven_member }}
        haven_expected_groups: "{{ haven_groups_before }}"
        haven_expected_version: "{{ haven_installed }}"
        haven_expects_cluster: "{{ haven_is_rolling }}"
