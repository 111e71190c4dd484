// Package record describes the records (training examples) that a network reads, and stores them in batches.
//
// A record has named features and targets. Each of them is one [Column] of a [Batch]. A feature of variable length is
// packed: the positions of all records are stored one after another. Padding therefore costs no computation, and no
// result depends on the maximum length.
//
// Layers locate a sequence by its first position and its length, so a fixed length is just a special case of packing.
//
// A text that has no name in data.inputs is not packed, but padded to a fixed length. Layers such as flatten and
// batch_norm see that padding. [Padding] records which positions are real, so that pooling and recurrent layers can
// skip the others.
package record
