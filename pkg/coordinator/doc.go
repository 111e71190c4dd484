// Package coordinator runs the state machine of pkg/cluster. It replicates
// commands with Raft, keeps the workers' sessions, carries out the decisions of
// cluster.Plan, and answers users.
//
// # Terms
//
//	node        one coordinator process of the group
//	leader      the node that Raft elected; only the leader makes decisions and has sessions
//	session     the stream between a worker and the leader
//	proposal    a command given to Raft; every node applies it once a quorum has stored it
//
// # One port
//
// gRPC, Raft and the web UI share one port (internal/mux). So a node has a single address, and the
// leader's Raft address is also the one for users.
//
// # The parts
//
// This package has the gRPC server, the handlers of most RPCs, and the leader's scheduling loop (leader.go). Every job with state
// of its own is a package below internal. Such a package declares the few things that it needs, usually in a Config, and has no
// access to the rest of the coordinator.
//
// These parts last as long as the node, and are created by open in coordinator.go:
//
//	raftnode     Raft's storage, transport and membership
//	replica      this node's copy of the replicated state
//	identity     the cluster's id, tokens, certificates and revocations
//	filestore    uploads, datasets, checkpoints and models
//	jobcheck     the check of a submitted job and its data, with the help of idle workers (package encoders)
//	submissions  the stages from a user's request to a queued job
//	recorder     the measurements of all jobs, on this node's disk
//	webbackend   what visitors do on the web UI
//	watchdog     the alarm for a blocked loop
//
// These last for one leadership, and are created by newLeader in leader.go:
//
//	sessions     the connections to the workers, their reports and their orders
//	live         the progress of running jobs that is not committed yet
//	planning     surveys of the workers, and probes of their network
//	calls        the clients that wait for their jobs, feed them, or have callbacks
//	hpsearch     hyperparameter searches
//
// All of them may use auth, which identifies the caller of an RPC, and convert, which translates between the state and messages.
//
// # The path of a request
//
//	user --> any node --(not leading)--> leader --> handler --> Raft --> cluster.State.Apply
//	worker --> leader's Sessions --> handler --> Raft --> …
//	loop (every 100 ms and on every change): view --> cluster.Plan --> Raft --> orders to sessions
//
// # What survives a failure
//
// Raft keeps jobs, generations, cursors, checkpoints, histories and searches. They
// survive the loss of any minority of the nodes, and a restart of all. Sessions and the
// measurements of single steps exist only in the leader's memory. A new leader
// starts without them. It gives the workers time to find it, WorkerTTL or for as long as they queue,
// before it declares any of them lost (internal/sessions).
//
// # Many workers
//
// After a failover all workers connect at once. Only a few TLS handshakes, greetings and checks of addresses run at a time
// (internal/sessions), so that Raft keeps its lease. A worker that has queued for too long is refused, and backs off.
// Heartbeats, planning and watching slow down as the cluster grows (internal/pacing).
//
// # Goroutines
//
// Run owns all goroutines: the acceptor, the gRPC server, the web UI, Raft, the leader's loop and
// searches, and one receiver for each session. It returns after they have ended.
package coordinator
