package pipe

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func TestEvents(t *testing.T) {
	var out strings.Builder
	p := &Pipe{out: &out}
	stdout, stderr := display.EscapingBoth(p.Stdout(), p.Stderr())

	fmt.Fprint(display.Raw(stdout), "\xc3") // half a character
	fmt.Fprintln(stderr, "a\nwarning: b\n  c\nd")
	Notify(stderr, "use %s", Phrase(stderr, "--fresh", "fresh=True"))
	p.Fail(usererr.Hint(usererr.Usage(usererr.Hint(errors.New("e\n  f"), "g")), "h"))
	if err := p.Send(Event{Result: 1}); err != nil {
		t.Fatal(err)
	}
	Notify(&out, "use %s", Phrase(&out, "--fresh", "fresh=True"))

	want := `{"output":"ww=="}
{"warning":"b\n  c"}
{"log":"a\nwarning: b\n  c\nd\n"}
{"log":"lockstep: use fresh=True\n"}
{"notice":"use fresh=True"}
{"error":{"kind":"invalid","message":"e\n  f","remedy":"g\n  h"}}
{"result":1}
lockstep: use --fresh
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

type reworded struct{ cause error }

func (e reworded) Error() string { return "something else" }
func (e reworded) Unwrap() error { return e.cause }

func TestKindsDoNotDependOnWords(t *testing.T) {
	misleading := errors.New(client.ErrUnreachable.Error())
	for want, err := range map[Kind]error{
		Other:       misleading,
		Invalid:     usererr.Usage(misleading),
		Interrupted: usererr.Interruption{Cause: misleading},
		JobFailed:   WithKind(misleading, JobFailed),
		Unreachable: client.ErrUnreachable,
	} {
		if before, after := kindOf(err), kindOf(reworded{err}); before != want || after != want {
			t.Errorf("got %s, and %s after rewording; want %s", before, after, want)
		}
	}
}

type discard struct{ Feeder }

func (discard) Buffer() []byte { return nil }

func (discard) Put(int64, []byte) {}

func TestOnlyTheLineCancelCancels(t *testing.T) {
	const input = "stop\ncontinue\nbatch 0 7\ncancel\ncancel\n"
	for n := range len(input) + 1 { // the parent dies after n bytes
		if got := Read(strings.NewReader(input[:n]), discard{}, nil); (got == Cancelled) != (n == len(input)) {
			t.Errorf("%q: the ending is %v", input[:n], got)
		}
	}
	for input, want := range map[string]Ending{"": Left, "leave\ncancel\n": Left, "fail\n": Failed, "loaded\n": Loaded, "loaded": Left} {
		if got := Read(strings.NewReader(input), nil, nil); got != want {
			t.Errorf("%q: the ending is %v, want %v", input, got, want)
		}
	}
}
