// Package serve is the inference server of `lockstep serve`. It answers three APIs with one
// model: /predict, the Open Inference Protocol below /v2, and OpenAI's API below /v1.
// docs/guides/serve.md describes them.
//
// # The path of a request
//
//	guard     checks the Host header, the origin and the token
//	admit     reads the body and takes a place in the queue, or answers 413 or 429
//	instance  the model that is current now; a swap does not affect the request
//	encode    parses and encodes the records, in the goroutine of the request
//	batcher   merges the records of waiting requests into one forward pass
//
// The batcher never waits for a batch to fill: requests are merged only while all threads or
// CPUs are busy. A prediction does not depend on the other rows of its batch, so batching changes
// no bit.
//
// # Memory
//
// Memory is bounded whatever the load: by the limits on connections, admitted requests and
// buffered bodies, by one encoder and one executor per thread, by a budget for decoding images, and
// by a few large requests and KV caches at once. During a swap both models are loaded.
package serve
