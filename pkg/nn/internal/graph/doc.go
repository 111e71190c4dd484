// Package graph makes the Plan of a job: its layers with known shapes, fitted to the records.
//
// A plan is plain data that never changes. Only the types of build.go write to one, while New makes it:
//
//	layerFitter     fits the layers one after the other
//	headFitter      fits the losses and metrics to the outputs and targets
//	trainingFitter  resolves the optimizers, the schedule and early stopping
//	compiler        fuses layers, chooses precisions and layouts (channels.go), marks the values that need a
//	                gradient, and places the parameters in the order in which the backward pass completes them
//
// Other types derive something from a finished plan:
//
//	MemoryPlan   lets activations and their gradients share memory by lifetime
//	Footprint    the bytes that a trainer or an executor needs
//	costModel    the operations and the traffic of a step
//	Precision    which weights are quantized or packed
//	Updates      how much of each parameter a step changes
//	FixedPoint   how gradients become integers
//	Rounds       what lanes exchange after local steps
//	Store        holds the tensors
//	Accumulator  sums losses and metrics lane by lane
//
// With the contrastive loss the model is one tower, which is applied to every feature: see towers.go.
package graph
