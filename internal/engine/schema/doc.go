// Package schema describes the settings that a job file may contain, and validates values against that description.
//
//	Field  one setting, with its type, default and bounds
//	Entry  something that a job can refer to by name, such as a layer or a loss, with its fields
//	Node   one use of an entry in a job
//	Args   the values of a node's fields after Check, with defaults filled in
//
// A list of entries is called a catalogue. Check reports all mistakes at once, as Errors that give their location in
// the job. Blocks, such as residual, are nodes that contain other nodes. Expand replaces them with plain layers. This
// package does not deal with tensors or their shapes.
package schema
