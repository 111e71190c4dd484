// Package checkpoint stores the training state of jobs on disk. A checkpoint is written atomically, and any later
// corruption is detected when it is read.
//
// # Terms
//
//	state       everything that is needed to resume training: tensors, cursor and metadata
//	cursor      the pair (epoch, step), which records how far training has come
//	checkpoint  a state that is stored in the file <dir>/<job>/<epoch>-<step>.safetensors
//	model       a file of trained weights, for use by other programs
//	seal        the last 32 bytes of a checkpoint, which are the SHA-256 of all bytes before them
//
// # File format
//
// A checkpoint is a safetensors file, so any tool for that format can open it. Its metadata holds the cursor and a
// digest of the job. Its last tensor, of type U8[32], is the seal. A truncated or modified checkpoint can therefore be
// detected without a separate checksum file, whether it is read from disk or from a stream. Equal states produce
// byte-identical files on every worker.
//
// # Saving
//
//	write <name>.partial -> seal -> fsync -> rename to <name> -> fsync the directory
//
// After a power failure, earlier checkpoints are unchanged, and the new checkpoint is either complete or missing. A
// crash may leave behind a file that ends in .partial. Such a file is never read, and the job's next Save removes it.
// Only one process at a time may save to a job's directory.
//
// # Cost
//
// Saving needs 64 KiB of memory in addition to the state. It computes the SHA-256 once, on another core. Decode and
// Load allocate as much memory as the state takes, whereas DecodeInto and Verify need only 64 KiB.
package checkpoint
