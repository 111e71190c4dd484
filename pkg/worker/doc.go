// Package worker trains jobs on one machine. A worker keeps a session with the leader of the coordinators, joins the
// all-reduce ring to which the leader assigns it, and trains together with the other members of that ring.
//
// # Terms
//
//	session     the stream to the leader, on which the worker receives orders and sends reports
//	order       an Assignment (join a ring, or prepare to join) or a Release (leave the job)
//	lane        one of the fixed slices of every global batch; each worker computes some lanes
//	generation  one fixed set of ring members with their lanes; any change starts a new one
//	rank        a member's index in the ring
//	task        a job that has been prepared on this worker: its network, data and length
//	replica     a job's training state in memory, which is identical on every rank
//	position    how far a replica has come: the epoch, the step, the attempts at that step,
//	            and the edition (numerics version) that computed it
//	fact        a report that is sent again in every session, because a leader may fail
//	            before it has committed the report
//	reporting rank
//	            the one rank that sends the progress to the leader and uploads the model
//
// # The life of a generation
//
//  1. Prepare. The worker opens the data and reads the weights, once per job. The members fetch uploaded weights in a
//     chain, each from the previous member while that member is still receiving them. A worker that is to join a
//     running job is invited first. It prepares the job while the others keep training, and joins when it is ready.
//  2. Join. The worker connects to its two neighbors in the ring. Messages between workers carry their generation, and
//     those of another generation are refused. All connections come from package tunnel: a worker that accepts no
//     connections calls back, and a coordinator relays between two such workers. A ring depends on a coordinator only
//     if it uses such a relay.
//  3. Agree. One all-reduce gives every rank the positions of all replicas. Ranks that are behind copy the most
//     advanced state and forward it to each other. A comparison of all replicas then acts as a barrier (agree.go).
//  4. Train. The ranks take steps and evaluate the model after each epoch. Each rank prefetches the shards of its lanes
//     from other workers or from any coordinator. The reporting rank sends the progress about twice per second. Unless
//     the job is fed or supervised, training does not involve the leader, so it continues during an election.
//  5. Conclude. After the last epoch the ranks evaluate the test set, and all-reduce their predictions for the held-out
//     records as integers. From that sum, every rank derives the same calibration or threshold for the model file. A
//     classifier's temperature is folded into its last layer (conclude.go).
//  6. Refit. With data.refit, the ranks keep these results in their replicas and train again from the start, on all
//     records. Those steps extend the last epoch (refit.go).
//  7. Finish. The ranks save a checkpoint if one is due, write the model file and compare its hash. The reporting rank
//     uploads the model, or only its difference from the pretrained weights, and reports that the job is done
//     (finish.go).
//
// If the ring is intact, the leader marks the next order as orderly, and the members first finish the step in progress.
// Any other order, or the loss of a neighbor, may stop the generation at any moment. If the job is suspended, every
// member saves a checkpoint before it becomes free.
//
// The replica changes only in short local operations between all-reduces, so it is intact whenever the generation ends.
// However, an all-reduce that has finished on this rank may not have finished on all ranks, so the ranks may differ by
// one step. The next generation repairs that when its members agree on a state. A replica that a failed transfer has
// partly overwritten counts as having no state.
//
// # The life of a step
//
//	loader -> Gradient -> buckets are all-reduced while the backward pass continues
//	       -> statistics are all-reduced -> Muon's updates are gathered -> Apply -> the position advances
//
// Package trainloop implements and describes this sequence, and stepper.go connects it to the generation. If records
// differ in length, the ranks divide the lanes anew in every step, based on token counts and on the speeds of the ranks
// (balance.go).
//
// Some decisions depend on clocks or on orders, which differ between ranks: whether a checkpoint is due by time, and
// whether the generation ends. The ranks make these decisions together in a poll, which is a small all-reduce about
// once a second and after every long step (poll.go). A rank waits for the others without a deadline. Instead, each
// worker watches its own work for hangs (activity.go).
//
// In a sample of the steps, each rank also recomputes its neighbor's work (verify.go). After a mismatch, the
// coordinator rolls the job back under a new job key, which invalidates every state that the faulty worker may have
// affected.
//
// # Supervised and fed jobs
//
// A supervised job pauses after each epoch, and after the steps that its client has selected, until the client lets it
// continue or stops it (supervision.go).
//
// A fed job gets its batches from its client while it trains. Rank 0 asks the leader how far the ring may train, and
// passes the answer to the other ranks (feed.go). Each rank reads and checks only its own lanes, for several steps at
// once (feed_loader.go). The hash chain of the consumed batches is part of the replica.
//
// # Faults
//
//	a neighbor is lost                 RingBroken is reported; the replica stays in memory
//	this worker's work hangs           heartbeats stop, so the leader treats the worker as lost
//	this worker cannot read its data   JobFailed is reported for this worker only
//	its caches are deleted             the files are fetched again, after RingBroken if the job had to stop
//	its disk is full                   a warning; checkpoints and the model are uploaded from memory
//	replicas or verified lanes differ  Mismatch is reported; the coordinator rolls the job back
//	a panic                            JobFailed is reported; this worker drops the job's state
//	anything else                      JobFailed is reported
//
// # Cost
//
// The trainer is the only memory that must grow with the model. Checkpoints, state transfers and the model file are
// streamed from and into the trainer's own memory, which is also reused when the lanes change. The initial weights are
// freed once training has begun. The state is copied only if there is memory to spare, either to shorten the pause for
// a checkpoint (clone.go) or to upload it when the disk has failed.
//
// A step that is not verified allocates nothing outside the ring's transport. A checkpoint delays the next step while
// it is written, but not while the disk syncs it.
package worker
