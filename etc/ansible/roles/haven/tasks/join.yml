# The key goes from node to node. Only a token, which works once, passes the control machine.
# A machine with the name of a dead node replaces it.

- name: Create a token for {{ haven_guest }}
  ansible.builtin.command: haven --json invite {{ '--witness' if hostvars[haven_guest].haven_votes_only else '' }}
  register: haven_invitation
  failed_when: false
  no_log: true

- name: Check that there is a token
  ansible.builtin.fail:
    msg: "{{ haven_invitation.stdout or haven_invitation.msg }}"
  when: haven_invitation.rc != 0

- name: Let {{ haven_guest }} join
  ansible.builtin.command:
    argv: "{{ ['haven', 'join', invitation.address] + guest.haven_address_options + (['--witness'] if guest.haven_votes_only else []) }}"
    stdin: "{{ invitation.token }}"
  vars:
    invitation: "{{ haven_invitation.stdout | from_json }}"
    guest: "{{ hostvars[haven_guest] }}"
  delegate_to: "{{ haven_guest }}"
  register: haven_result
  failed_when: false
  no_log: true

- name: Check that {{ haven_guest }} has joined
  ansible.builtin.fail:
    msg: "{{ haven_result.stdout_lines + haven_result.stderr_lines + [haven_result.msg] }}"
  when: haven_result.rc != 0
