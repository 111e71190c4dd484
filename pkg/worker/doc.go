// Package worker trains jobs on one machine. It keeps a session with the leading
// coordinator, joins the rings to which it is assigned, and trains with them.
//
// # Terms
//
//	session     the stream to the leading coordinator, which sends orders on it
//	order       an Assignment (join this generation, or prepare to) or a Release, which may first save a suspended job
//	generation  one fixed set of ring members with their lanes
//	task        a job prepared on this worker: its network, data and length
//	replica     a job's training state in memory, the same on every rank
//	position    how far a replica has come: epoch, step, attempts at the step, and
//	            the edition that computed it
//	fact        a message that is sent again in every session, because a leader may
//	            fail before it has committed what it heard
//
// # The life of a generation
//
//	ready   read the data and the weights, once per job; an invited worker does so while the others train
//	join    connect to both neighbours
//	agree   one sum tells every rank how far each has come; those behind copy the most
//	        advanced state and pass it on; a comparison of all replicas is the barrier
//	train   step after step, with an evaluation after each epoch; in polls the ranks agree
//	        when to save a checkpoint and when to leave
//	refit   with data.refit: the conclusion from the held-out records, then train anew on all records
//	finish  a checkpoint if one is due, model file and a barrier; one rank stores the model and reports
//
// An orderly assignment or release ends it after the step in progress. Any other order, or a lost
// neighbour, may stop it at any moment. The replica changes only
// in short local operations between the sums over the ring, so it is intact whenever
// the generation ends. A sum that has finished here may not have finished on all ranks,
// so ranks may then differ by one step. The agreement of the next generation repairs
// that. A replica that a transfer has overwritten in part counts as having no state. No step involves a coordinator,
// unless a client feeds the batches: see feed.go.
//
// # The life of a step
//
//	loader -> Gradient -> buckets go round the ring while the backward pass continues
//	       -> statistics go round the ring -> Muon's updates are gathered -> Apply -> the position moves
//
// trainloop.Loop.Attempt is this sequence, with local steps and verification; stepper.go connects it.
// If records differ in length, the ranks divide the lanes anew in every step: see balance.go.
//
// # Faults
//
//	a neighbour is lost               RingBroken; the replica waits in memory
//	this worker's work hangs          no heartbeats, so that it counts as lost
//	this worker's data fail           JobFailed for this worker only
//	its caches are deleted            RingBroken if that stops the job; the files are fetched again
//	its disk is full                  a warning; checkpoints and model leave from memory
//	replicas or verified lanes differ Mismatch; the coordinator rolls the job back
//	a panic                           JobFailed; this worker drops the job's state
//	anything else                     JobFailed
//
// # Cost
//
// Memory: the trainer, and nothing else that grows with the model. Checkpoints, state transfers and the
// model are streamed from and into the trainer's own memory, which also stays when the lanes change.
// The initial weights are freed once training has begun. Only a worker whose disk fails copies the
// state, for its upload. A step that is not verified allocates nothing outside the ring's transport. A
// checkpoint delays the next step while it is hashed and written, but not while the disk syncs it.
package worker
