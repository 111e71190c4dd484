// Package pipe is the protocol between a command and the program that has started it, such as the Python package.
//
// After "lockstep --pipe COMMAND …", each line of standard output is an [Event]: a JSON object with one field. Standard
// error is left for crashes. A parent acts on the names of events and the kinds of errors, only displays their texts,
// and skips the events that it does not know.
//
// The parent of a training writes these lines to standard input, which [Read] reads:
//
//	continue, stop     answers the request Epoch
//	batch STEP BYTES   answers the request Feed; a safetensors file of that size follows
//	end STEP           ends the job before that step
//	loaded             answers the request Load, and ends the call
//	cancel             the user has pressed Ctrl-C
//	fail               the callback or the loader has failed
//	leave              the same as the end of the input, which a fork of the parent may delay
//
// Only cancel and fail stop a job on a cluster, each with its own reason.
//
// The Python packages up to release 0.8 do not pass --pipe: see [Legacy].
package pipe
