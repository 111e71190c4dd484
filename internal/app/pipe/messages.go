package pipe

import (
	"fmt"
	"io"
	"regexp"

	"github.com/lockstep-ml/lockstep/internal/app/display"
)

// labeled finds the messages with a level label, and their indented lines. The label is the only type that a note has
// on its way from a coordinator, which may be of another release.
var labeled = regexp.MustCompile(`(?m)^(?:lockstep: note|(?:lockstep: )?warning): (.*(?:\n[ \t].*)*)`)

// Stdout returns the standard output of a command.
func (p *Pipe) Stdout() io.Writer { return output{p} }

// Stderr returns the standard error of a command. A warning must be written in one piece.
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

// Of returns the pipe behind the standard error of a command, or nil.
func Of(stderr io.Writer) *Pipe {
	w, _ := display.Raw(stderr).(log)
	return w.pipe
}

// Notify prints a message that the user must see at once, even if a parent hides the log.
func Notify(stderr io.Writer, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintln(stderr, "lockstep:", text)

	if p := Of(stderr); p != nil {
		_ = p.Send(Event{Notice: text}) // nobody is left to tell
	}
}

// Phrase returns the wording of a remedy for those who read stderr: users of the command, or of Python.
func Phrase(stderr io.Writer, command, python string) string {
	if Of(stderr) != nil {
		return python
	}
	return command
}
