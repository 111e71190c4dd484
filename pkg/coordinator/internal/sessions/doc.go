// Package sessions is the leader's side of its connections to the workers.
//
// A session is one gRPC stream between a worker and the leader. The worker opens it with a Hello, and then sends heartbeats and
// reports about its job. The leader sends orders: an assignment tells the worker to train a job, and a release tells it to stop.
//
// Sessions are not replicated. Each leadership starts with none, and the workers say again in their Hello what they hold.
// Three types share the work:
//
//   - [Table] holds the sessions (table.go, session.go). It describes the workers to the scheduler (view.go), and answers the
//     questions of other parts, such as which workers are alive or free (workers.go).
//   - [Server] runs the stream of each worker (server.go), and turns its reports into Raft commands (reports.go).
//   - [Dispatcher] compares the replicated state with what each worker has been told, and queues the orders that are missing
//     (orders.go). Because orders follow from the state alone, a new leader needs to know nothing about those of the last one.
//
// # After an election
//
// All workers connect to a new leader at once. Only a few of them are admitted at a time, so that Raft keeps enough CPU time
// (throttles.go). Until they have had time to arrive, an absent worker does not count as lost (grace.go).
//
// # Workers that cannot be called
//
// The leader checks whether each worker accepts connections (reachability.go). If one does not, as behind NAT, the leader asks it
// through its session to call back (tunnels.go).
//
// # After a restore
//
// Workers keep encrypted copies of a few facts, such as revocations, and return them to a cluster that was restored from an older
// backup (recovery.go).
package sessions
