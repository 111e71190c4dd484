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
//
// A classifier may have its predicted class as a second output, which is dropped. An imported scikit-learn classifier
// returns the probability of each class. Its pipeline may have column transformers, but no steps that encode strings.
// An image network from Keras takes its images with the channels first, so 224x224x3 becomes 3x224x224. Keras exports
// GRU and SimpleRNN as loops, which cannot be imported. A PyTorch export loses requires_grad=False, an embedding's
// padding_idx, and the eval mode of a single batch normalization. If the export has a .onnx.data file, that file must
// be in the folder of the .onnx file.
//
// A network that lockstep has exported gives bit-identical outputs after an import, except for the rounding of merged
// LoRA adapters. The file does not record which layers were frozen. It cannot be imported if it has several inputs or
// outputs, an input of variable length, the layers dot_product_attention or token_types, most elementary operations, or
// the layers of the default model for tables.
package importer
