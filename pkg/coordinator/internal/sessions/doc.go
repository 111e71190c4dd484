// Package sessions manages the leader's connections to the workers.
//
// A session is one gRPC stream between a worker and the leader. The worker opens it with a Hello message, and then
// sends heartbeats and reports about its job. The leader sends orders:
//
//   - An assignment makes the worker train a job. It lists a generation, which is one fixed set of workers with their lanes.
//   - An invitation makes the worker prepare a running job. The worker joins only once it is ready.
//   - A release makes the worker leave a job. If the job's ring is intact, the release is orderly, and the worker first finishes
//     its step. If the job is being suspended, the worker first saves a checkpoint (suspension.go).
//
// Messages identify a job by its key, which unlike its id is unique across clusters. A worker's incarnation identifies
// its process, and changes when the worker restarts. A cursor is the epoch and step that a training state has reached.
//
// Sessions are not replicated. A new leader starts without any, and each worker reports in its Hello which training
// states it holds. Three types share the work:
//
//   - [Table] holds the sessions (table.go, session.go). It describes the workers to the scheduler (view.go), and answers queries
//     from other components, such as which workers are alive or idle (workers.go).
//   - [Server] runs the stream of each worker (server.go), and turns the worker's reports into Raft commands (reports.go).
//   - [Dispatcher] compares the replicated state with the orders that each worker has received, and queues the missing orders
//     (orders.go). Orders follow from the state alone, so a new leader need not know which orders its predecessor sent.
//
// # After an election
//
// All workers connect to a new leader at once. Only a few of them are admitted at a time, so that Raft keeps enough CPU
// time (throttles.go). An absent worker is not considered lost until the workers have had time to reconnect (grace.go).
//
// # Unreachable workers
//
// The leader checks whether each worker accepts incoming connections (reachability.go). To connect to a worker that
// does not, such as one behind NAT, the leader asks the worker through its session to call back (tunnels.go). If two
// such workers must reach each other, the coordinator relays their traffic.
//
// # After a restore
//
// A cluster that is restored from an older backup has forgotten recent revocations and jobs. Workers therefore keep
// encrypted records on the cluster's behalf, and return them when they connect: a memo with the revocations and the
// latest job ids, and a receipt for each finished model (recovery.go).
package sessions
