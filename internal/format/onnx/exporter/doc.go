// Package exporter writes a lockstep network as an ONNX file. Each layer is translated to the ONNX operators that
// compute it at inference time. The shapes come from the network's [nn.Plan], and the weights from a model file. The
// whole file is built in memory before any of it is written.
//
// In this package, a value of the graph is represented by its name, a string. In shapes, N is the batch size and T is
// the sequence length. A record is one example of the batch, so its shape has no N axis.
//
// # Inputs of a network
//
// The graph's input is named "input", and its output "output". If the job has several inputs or outputs, they keep
// their names from the job. The first axis is the batch, and the other axes have the shape that `lockstep validate`
// prints. Tokens are int64, and all other values are float32.
//
// A text of variable length has the inputs input_ids, attention_mask and, for a pair, token_type_ids. Their shape is
// (N, T), where T is any length up to the job's maximum. If a model reads several texts, each name begins with the name
// of its input, as in title_input_ids. A variable-length sequence of numbers keeps its name from the job. If `lockstep
// export` prints a default prompt, the caller must put that prompt before each text.
//
// Padding may be at either end of a sequence, and the outputs at padded positions are meaningless. Recurrent layers,
// and conv1d layers that change the length, need the padding at the end. So does a text of fixed length, because the
// graph finds its length by counting the nonzero tokens.
//
// # Outputs of a composed loss
//
// A composed loss with the field predicts gives several kinds of output. The caller decodes each kind with the target's
// scale and shift:
//
//	estimate, value    output × scale + shift
//	scale              output × scale
//	log_scale          output + ln(scale)
//	log_variance       output + 2 ln(scale)
//	raw, or like: raw  output
//
// # Graphs with raw columns
//
// A date counts seconds since 1970 in UTC, or in local time if the metadata field lockstep.zones has "none" for its
// column. A category must have no surrounding spaces. A numeric category may end in ".0" or lack its leading zeros, and
// "true" and "false" may be capitalized. For categories, the runtime must support LabelEncoder from version 2 of the
// operator set ai.onnx.ml. Calibrated quantiles cannot be exported in this form.
//
// # Weights
//
// Weights keep their names and layouts, as in 3.weight. Recurrent layers are rearranged into the tensors that ONNX
// expects, such as 3.W, 3.R and 3.B. Tied layers share one initializer. LoRA adapters are merged into a tensor such as
// 3.merged_weight, and bfloat16 weights become float32. Equal models give identical files.
//
// Layers that act only during training have no effect in the graph: dropout becomes Dropout, spatial_dropout and
// gaussian_noise become Identity, and gaussian_sample returns its means.
package exporter
