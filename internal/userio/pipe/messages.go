package pipe

import (
	"fmt"
	"io"
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// labeled matches a log message that begins with "warning:" or "lockstep: note:", together with its indented
// continuation lines. We have to recognize warnings by this label, because a coordinator, which may run another
// release, sends its notes as plain text.
var labeled = regexp.MustCompile(`(?m)^(?:lockstep: note|(?:lockstep: )?warning): (.*(?:\n[ \t].*)*)`)

// Stdout returns a writer for the command's standard output, which sends each write as an Output event.
func (p *Pipe) Stdout() io.Writer { return output{p} }

// Stderr returns a writer for the command's standard error, which sends each write as a Log event. Warnings are also
// sent as Warning events, so each warning must be written in a single call.
func (p *Pipe) Stderr() io.Writer { return log{p} }

type output struct{ pipe *Pipe }

func (w output) Write(data []byte) (int, error) {
	if len(data) == 0 {
		return 0, nil
	}
	return len(data), w.pipe.Send(Event{Output: data})
}

type log struct{ pipe *Pipe }

func (w log) Write(text []byte) (int, error) {
	if len(text) == 0 {
		return 0, nil
	}

	for _, found := range labeled.FindAllSubmatch(text, -1) {
		if err := w.pipe.Send(Event{Warning: string(found[1])}); err != nil {
			return 0, err
		}
	}
	return len(text), w.pipe.Send(Event{Log: string(text)})
}

// Of returns the Pipe behind a command's standard error. It returns nil if the command was not started with --pipe.
func Of(stderr io.Writer) *Pipe {
	w, _ := display.Raw(stderr).(log)
	return w.pipe
}

// Notify prints a message that the user must see immediately. If the command has a parent process, the message is also
// sent as a Notice event, because the parent may hide the log.
func Notify(stderr io.Writer, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintln(stderr, "lockstep:", text)

	if p := Of(stderr); p != nil {
		_ = p.Send(Event{Notice: text}) // If sending fails, the parent is gone and there is nobody to report that to.
	}
}

// Phrase chooses between two wordings of a piece of advice. It returns the Python wording if the command's standard
// error goes to a parent process, and the command-line wording otherwise.
func Phrase(stderr io.Writer, command, python string) string {
	if Of(stderr) != nil {
		return python
	}
	return command
}
