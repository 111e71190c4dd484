// Package layer holds the layers of networks. Kinds lists them.
//
// A LayerKind is fitted to a Site, and answers with Fitted: the layer, its parameters and the buffers
// that it needs. The layer then computes on a Pass, a View of buffers that the executor fills in.
// It knows neither the plan nor the executor.
//
// Most layers are compositions of primitive operations, which give them their backward pass and their
// ONNX export: see scale.go. Those with a kernel of their own write Forward and Backward. The
// interfaces of traits.go and saved.go let the planner fuse layers and share their memory.
package layer
