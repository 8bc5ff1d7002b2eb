// The inventory that "plan init --example" writes. Users can edit it, or compile it to see a bundle without a cluster.

/** The example uses IP addresses that are reserved for documentation, so no script can reach a real host by mistake. */
export const exampleInventory = `{
  // Gives editors completion and help for every key. "plan schema" prints the same file.
  "$schema": "./inventory.schema.json",

  // Your name for the cluster. It appears in file names on the hosts.
  "cluster": "example",
  "notes": "What colleagues should know during an incident.",

  // For "systemd", remove the "swarm" section; the data directory defaults to /var/lib/pgedge-control-plane.
  "orchestrator": "swarm",
  "swarm": {
    // The stack of the Control Plane: its containers are named STACK_HOST.1.ID.
    "stack": "control-plane",
    // The absolute path of the stack file on the servers. Without it, backups export the running services.
    "stackFile": null
  },

  // With certificates: "scheme": "https", and paths on every host as "caCert", "clientCert", "clientKey".
  "api": { "scheme": "http" },

  "hosts": [
    {
      // PGEDGE_HOST_ID of its service.
      "id": "host-1",
      // The first address must be one of the host's peer addresses.
      "addresses": ["192.0.2.1"],
      // "client" for a host without etcd. Only server hosts count towards quorum.
      "mode": "server",
      // The remaining keys are optional and show their defaults.
      "dataDirectory": "/data/pgedge/control-plane",
      "ports": { "api": 3000, "etcdClient": 2379, "etcdPeer": 2380 },
      // Its rack, room or region, such as "frankfurt": "plan quorum" then shows what the loss of each does.
      "zone": null,
      // /etc/machine-id in quotes: scripts then refuse to run on another machine.
      "machineId": null
    },
    { "id": "host-2", "addresses": ["192.0.2.2"], "mode": "server" },
    { "id": "host-3", "addresses": ["192.0.2.3"], "mode": "server" }
  ],

  "before": {
    // Where backups are copied: "USER@HOST:DIRECTORY", or "rclone": "REMOTE:PATH". Without a copy
    // elsewhere, losing every server loses everything.
    "rsync": null,
    // The public keys that encrypt the copies, which a target requires: age-keygen -o backup.key
    "recipients": []
  }
  // During an incident, name the lost hosts: plan compile inventory.json --lost host-2,host-3
}
`;
