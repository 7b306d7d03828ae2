# In maintenance mode the members need no contact with each other. That allows an upgrade that skips a minor
# version. The package refuses such an upgrade in any other mode.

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
