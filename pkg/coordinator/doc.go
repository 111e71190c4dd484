// Package coordinator implements the control plane of a cluster. It replicates the state machine of internal/cluster
// with Raft, keeps a session with every worker, carries out the scheduling decisions of cluster.Plan, and serves the
// users' RPCs.
//
// # Terms
//
//	node        one coordinator process in the Raft group
//	leader      the node that Raft elected; only the leader schedules jobs and has sessions
//	session     the gRPC stream between a worker and the leader
//	proposal    a command submitted to Raft; every node applies it once a quorum has stored it
//	ring        the workers that train one job together
//	generation  one fixed set of ring members; its number rises whenever the members change
//	cursor      the epoch and step that a job has reached
//
// # One port
//
// gRPC, Raft and the web UI share one port (internal/mux). A node therefore has a single address, and the leader's Raft
// address is also the address for users.
//
// # Components
//
// This package contains the gRPC server, the handlers of most RPCs, and the leader's scheduling loop (leader.go). Every
// component with state of its own is a package under internal. Each of them declares its few dependencies, usually in a
// Config, and has no access to the rest of the coordinator.
//
// These components live as long as the node. The function open in coordinator.go creates them:
//
//	raftnode     Raft's storage, transport and membership
//	replica      this node's copy of the replicated state
//	identity     the cluster's id, tokens, certificates and revocations
//	filestore    uploads, datasets, checkpoints and models
//	jobcheck     validates a submitted job and prepares its data, helped by idle workers (package encoders)
//	submissions  takes a job from a user's request to the queue
//	siblings     continues the jobs of other temporary clusters, for `lockstep run`
//	recorder     saves the training metrics of all jobs on this node's disk
//	webbackend   carries out the actions of the web UI's visitors
//	watchdog     detects a stuck scheduling loop
//
// These components live for one term as the leader. The function newLeader in leader.go creates them:
//
//	sessions     the connections to the workers, with their reports and orders
//	live         the progress of running jobs that is not committed yet
//	planning     describes the available workers, and measures the network between them
//	calls        the clients that wait for their jobs, feed them batches, or run callbacks
//	hpsearch     hyperparameter searches
//
// All of them may use auth, which identifies the caller of an RPC, and convert, which translates between the replicated
// state and protobuf messages.
//
// # The path of a request
//
//	user --> any node --(if a follower)--> leader --> handler --> Raft --> cluster.State.Apply
//	worker --> leader's Sessions --> handler --> Raft --> …
//	loop (every 100 ms and on every change): view --> cluster.Plan --> Raft --> orders to sessions
//
// # The life of a job
//
//  1. A user submits the job to any node, and a follower forwards it to the leader. The leader commits a submission,
//     which is listed as uploading and then as preparing (internal/submissions). The leader never parses the job file
//     or the data itself: a child process does (internal/jobcheck).
//  2. The prepared shards are copied to the blob stores of a quorum. The job is then committed, and is queued.
//  3. The scheduling loop calls cluster.Plan. Once enough workers are free, the loop commits a generation, and the
//     workers receive their assignment through their sessions (internal/sessions).
//  4. The workers train. Unless the client feeds the batches, no training step involves the leader, so training
//     continues during an election. A ring depends on a coordinator only if that coordinator relays between two workers
//     that both accept no connections (tunnels.go).
//  5. One worker reports the progress about twice per second (internal/live). When a worker is lost, joins or leaves,
//     the loop commits the next generation.
//  6. After the last step, one worker uploads the model. Once a quorum has synced it to disk, its hash is committed,
//     and the job has succeeded.
//  7. Once 1,000 later jobs have succeeded, the job is archived. The state then keeps only a few kilobytes about it,
//     plus the model, and the leader's loops no longer read it.
//
// # Storage
//
// The data directory holds the Raft log, votes and snapshots, the revocation list, the node's certificate if the node
// issued it itself, the recorded training metrics, and the blob store with uploads, shards, checkpoints and models
// (internal/filestore). The key that signs certificates is in the directory Config.Authority. Raft stores who has
// joined and the hashes of the join tokens, but no secrets.
//
// The Raft log never contains tensors or per-step metrics. It refers to shards, checkpoints and models by their hash.
// The leader commits such a file as stored only after a quorum has copied it. Job files and manifests above 32 KiB are
// stored in the same way (texts.go).
//
// Every node monitors its disk by timing small writes. A node whose disk hangs, or whose scheduling loop is stuck, is
// fenced: it stops serving, so that the other nodes take over. If a cluster has only one node, that node keeps serving
// reads while it cannot write (diskguard.go).
//
// # What survives a failure
//
// Raft stores jobs, generations, cursors, checkpoint records, epoch results and searches. They survive the loss of any
// minority of the nodes, and a restart of all nodes. Sessions and uncommitted progress exist only in the leader's
// memory, so a new leader starts without them. Before it declares any worker lost, it gives the workers time to
// reconnect: WorkerTTL, or longer while they are still queuing for admission (internal/sessions).
//
// Restoring a backup, starting from a copied data directory and [ForgetOthers] all reset the cluster to an older state.
// The operation cluster.Reconcile then merges in whatever backups (backup.go), workers (internal/sessions) and former
// coordinators (handover.go) still remember.
//
// # Many workers
//
// After a failover, all workers reconnect at once. Only a few TLS handshakes, session setups and reachability checks
// run at a time (internal/sessions), so that Raft gets enough CPU time to keep the leadership. A worker that has queued
// for too long is rejected, and retries with backoff. The intervals of heartbeats, scheduling and watch updates grow
// with the size of the cluster (internal/pacing).
//
// # Adding an RPC
//
//  1. Declare the RPC in a .proto file in proto/lockstep/v1, and run `make generate`. The comment of every service ends
//     with its audience, "Audience: users." or "Audience: internal.". An RPC whose audience differs from its service's
//     needs such a line too.
//  2. Write the handler on the type that implements the service, such as jobs in jobs.go. Register a new service in
//     openServer (coordinator.go). A handler that runs on the leader usually begins with jobs.leader, and returns its
//     errors through toStatus (errors.go).
//  3. Add the RPC to the table in rpcs.go, which says who may call it, whether the leader must handle it, and what is
//     logged. An RPC that is missing there is denied. Record the same answers in testdata/rpcs.txt, or a test fails.
//  4. If the handler changes a job, it must also call jobs.checkOwner, or any user could change any job.
//  5. If the RPC changes the replicated state, add an operation to internal/cluster (for example in ops_user.go), list
//     it in command.go there, and commit it with propose (propose.go).
//  6. Describe the RPC in docs/reference/api.md. A test checks that the audience there, the audience in the .proto file
//     and the role agree. For an RPC that users call, add a method to pkg/client.
//
// # Goroutines
//
// Run owns all goroutines: the acceptor, the gRPC server, the web UI, Raft, the leader's loops, and one receiver for
// each session. It returns after they have ended.
package coordinator
