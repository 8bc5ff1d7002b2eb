# Reads a task as etcd stores it, and prints the task marked as cancelled. Prints nothing if the task has already
# finished.
select(.task.status | IN("pending", "running", "canceling"))
| .task += {
  status: "canceled",
  completed_at: (now | todate),
  error: "the Control Plane stopped working on it (see Stuck tasks in replacing-hosts.md)"
}
