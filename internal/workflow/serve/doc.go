// Package serve is the inference server of `lockstep serve`. It serves one model through three APIs: its own /predict,
// the Open Inference Protocol under /v2, and OpenAI's API under /v1.
// docs/reference/serving-and-export.md describes them.
//
// # The path of a request
//
//	guard         checks the Host header and the origin
//	authenticate  checks the token and picks the current model; a later reload does not affect the request
//	admit         reads the body and takes a place in the queue, or responds with 413 or 429
//	encode        parses and encodes the records, in the goroutine of the request
//	batcher       merges the records of waiting requests into one forward pass
//
// The batcher never waits for a batch to fill. Requests are merged only while all threads or CPUs are busy. A
// prediction does not depend on the other rows of its batch, so results are bit-identical with and without batching.
//
// # Memory
//
// Memory use is bounded under any load. The server limits the number of connections, the number of admitted requests
// and the total size of buffered bodies. It runs one encoder and one executor per thread, and has a memory budget for
// decoding images. Only a few large requests and KV caches exist at once. During a reload, both the old and the new
// model are in memory.
//
// When a client disconnects, the server abandons its request after the current batch, the current token, or the current
// 64 tokens of the prompt. Each KV cache is sized for the prompt plus max_tokens. The server limits its total memory in
// the same way as a worker does. A response with the status 429 has a Retry-After header.
//
// # Details of the APIs
//
// The version of a model in the Open Inference Protocol is its hash, so a request for a specific version fails after a
// reload. /v1/completions continues its prompt without a chat template. /v1/embeddings accepts the encoding formats
// float and base64.
//
// In a streamed chat, tool calls arrive in the last chunk. A malformed tool call is returned as text. With
// parallel_tool_calls set to false, only the first call is returned. A chat template may ignore the name of a message,
// but a request is rejected if the template would drop its tools, tool calls or tool results.
package serve
