# Waits until haven_obstacles is empty, and otherwise fails with the sentence haven_failure.

- name: Watch the status
  ansible.builtin.command: haven --json status
  register: haven_status_result
  until: haven_obstacles | length == 0
  retries: "{{ haven_upgrade_timeout | int // 2 }}"
  delay: 2
  changed_when: false
  ignore_errors: true # the next task says what is wrong
  no_log: true # it is long

- name: Check the status
  ansible.builtin.assert:
    that: haven_obstacles | length == 0
    fail_msg: >-
      {{ haven_failure }}: {{ haven_obstacles | join('; ') }}.
      See `haven status` and `journalctl -u havend` on {{ inventory_hostname }}, and then run the playbook again.
    quiet: true
  any_errors_fatal: true
