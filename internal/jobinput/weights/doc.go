// Package weights loads the initial weights of a network for fine-tuning, as described by the start section of a job.
//
// # Terms
//
//	tensor   a named array in the file, or a parameter or running statistic of the network
//	name     such as "conv1.weight"; the job's rename rules map names in the file to names in the network
//	report   lists which tensors are loaded from the file, are initialized randomly, or are unused
//	outline  a tensor's name, shape and type, without its values
//
// Tensors with the same name must have the same shape. A tensor that exists only in the file or only in the network is
// reported, but is not an error: a new head is initialized randomly, and an old head is ignored. Loading fails if no
// tensor matches at all. Integer tensors, such as PyTorch's num_batches_tracked, are not treated as weights.
//
// # New data
//
// A model file written by lockstep records which word, column or class each row of a tensor belongs to. If an input or
// output layer of the network is loaded from such a file, internal/jobs/prepare encodes the new data in the same way,
// and Load adds rows for the new words, columns and classes. For an embedding trained by another program, a vocabulary
// file provides this mapping. Without a vocabulary file, the report contains a warning.
//
// # On a cluster
//
// When a job is submitted, the coordinator reads the file and writes its SHA-256 into the job. Every worker reads its
// own copy of the file and rejects it if the checksum differs, so all replicas start from bit-identical weights.
//
// # Cost
//
// The file is read once. All of its tensors are in memory while they are matched with the network, and only the used
// ones are kept afterwards. Outline keeps none in memory. Weights that are computed in int8 stay in the file, which is
// read again to quantize them and to write the trained model.
package weights
