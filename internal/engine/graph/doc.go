// Package graph builds the Plan of a job: its layers, with shapes that are fitted to the records of its dataset.
//
// # Terms
//
// A node is a layer together with its inputs. A value is the data on an edge of the graph. Values that share memory,
// such as a tensor and its reshaped form, have the same root value. A head is an output of the model together with its
// target and its loss. The factor of a parameter multiplies its learning rate, and is 0 if the parameter is frozen. A
// slot is an array that an optimizer keeps for a parameter, such as Adam's first moment. Package nn defines records,
// lanes and recipes.
//
// # Building a plan
//
// A finished plan is plain, immutable data. Only the types of build.go write to a plan, while New builds it:
//
//	layerFitter     fits the layers one after the other
//	headFitter      fits the losses and metrics to the outputs and targets
//	trainingFitter  resolves the optimizers, the schedule and early stopping
//	compiler        fuses layers, chooses precisions and layouts, marks the values that need a gradient,
//	                and lays out the parameters in the order in which the backward pass completes them
//
// The compiler's decisions depend only on the job, so all workers compute in the same way. mixed.go chooses the layers
// that train with int8 products, and outliers.go keeps their largest input channels in float32. channels.go stores
// images channels-last around depthwise convolutions, which does not change any result.
//
// With the contrastive loss, the job's model is applied to every input of a record. towers.go describes how.
//
// # Using a plan
//
// These types derive information from a finished plan, or hold data in its layout:
//
//	MemoryPlan   lets activations and their gradients share memory when their lifetimes do not overlap
//	Footprint    estimates the memory of a trainer or an executor
//	costModel    counts the operations and the network traffic of a step
//	Precision    reports which weights are quantized or packed
//	Updates      reports how much of each parameter a step changes
//	FixedPoint   defines the format in which gradients are added as integers
//	Rounds       describes what lanes exchange after a round of local steps
//	Store        holds the tensors
//	Accumulator  sums losses and metrics lane by lane
package graph
