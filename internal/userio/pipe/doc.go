// Package pipe implements the protocol between a lockstep command and the parent process that started it. The usual
// parent is the Python package, whose functions train, predict and fit run the program as a child process. Its end of
// the protocol is in _pipe.py.
//
// When the program is started as "lockstep --pipe COMMAND …", each line of standard output is an [Event], which is a
// JSON object with one field. Events carry the job's plan, progress with the losses of steps, warnings, notices,
// requests for a callback or for batches, the result, and errors. Standard error is used only for crashes. A parent
// must base its behavior on the names of events and the kinds of errors, and never on the wording of messages. It skips
// events that it does not recognize.
//
// During a training, the parent writes these lines to the command's standard input, where [Read] parses them:
//
//	continue, stop     the callback's answer to an Epoch request
//	batch STEP BYTES   the answer to a Feed request; a safetensors file of that size follows
//	end STEP           ends the job before that step
//	loaded             the answer to a Load request; the result now counts as collected, and the command ends
//	cancel             the user has pressed Ctrl-C
//	fail               the callback or the data loader has raised an exception
//	leave              the same as closing the input, which a forked copy of the parent may hold open
//
// Only cancel and fail stop a job on a running cluster, and each records its own reason. If the input simply ends, the
// parent has died, and the job continues.
package pipe
