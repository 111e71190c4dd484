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
// leader's Raft address is also the one for users. Raft's storage, transport and membership are in
// internal/raftnode; the id of the cluster, tokens and certificates in internal/identity. Uploads, datasets,
// checkpoints and models belong to internal/filestore, searches to internal/hpsearch, and the clients of jobs to internal/calls.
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
