#cloud-config
# This user data makes a new machine a witness. Replace SERVER, KEY, TOKEN and the node's address.
# Get the token from `haven invite --witness`. It is valid for an hour, and works only once.
hostname: w1
apt:
  sources:
    haven:
      source: deb [signed-by=$KEY_FILE] https://SERVER/apt stable main
      key: |
        KEY
packages: [haven]
write_files:
  - path: /root/haven-token
    permissions: "0600"
    content: TOKEN
runcmd:
  - haven join --witness --instance office 10.0.0.11 </root/haven-token
  - rm /root/haven-token
