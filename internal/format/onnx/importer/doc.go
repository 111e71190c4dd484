// Package importer converts an ONNX graph to lockstep layers, with weights that have the names and the layout of
// lockstep's own model files.
//
// A value in the graph is called a variable if it depends on the network's input, and a constant otherwise. A record is
// one example of a batch. ONNX shapes include the batch axis, whereas a layer's shapes describe a single record.
//
// [Import] finds the output (output.go) and the input (input.go), and then processes the nodes in order:
//
//	fuse      replace several nodes that form one layer (fuse*.go)
//	fold      evaluate a node whose inputs are all constants (fold*.go)
//	convert   translate a single node to a layer (op_*.go)
//	assemble  drop unused layers, tie shared weights, name the tensors (assemble.go, parameters.go)
//
// If PyTorch exported the file, the constants are first traced back to the entries of the module's state_dict
// (module.go), so that the weights keep their names.
//
// Operators that only reshape or permute axes are applied lazily. They add a layer only when a later layer needs the
// data in the new form (layout.go, op_shape.go).
//
// Every rewrite must be correct for all inputs, for all batch sizes that the file accepts, and for every other consumer
// of a value. If a node cannot be converted under these conditions, Import returns an error that identifies the node.
package importer
