package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/weights"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// upload says when to send the data of a job to the cluster: auto, always or never.
type upload string

func (u *upload) addFlag(f *pflag.FlagSet) {
	*u = "auto"
	f.Var(u, "upload", "send the job's data to the cluster: auto if the coordinators do not have identical files, always, or never")
}

func (u *upload) String() string { return string(*u) }

// Type names the value in the help.
func (u *upload) Type() string { return "WHEN" }

// Set accepts auto, always and never.
func (u *upload) Set(text string) error {
	switch text {
	case "auto", "always", "never":
		*u = upload(text)
		return nil
	}
	return errors.New("give auto, always or never")
}

// sendAgain is the number of times that data may be missing after they were sent, because a
// coordinator was lost.
const sendAgain = 3

// submit queues a job, and first sends its data if need be.
func (u upload) submit(ctx context.Context, c *client.Client, spec *job.Spec, request *pb.SubmitRequest, warn io.Writer) (*pb.SubmitResponse, error) {
	root := request.GetDataRoot()
	ask := func() (answer *pb.SubmitResponse, err error) {
		during(warn, "the cluster checks the job and its data", func() { answer, err = submitJob(ctx, c, request, warn) })
		return answer, err
	}
	if spec.Data.Name != "" && spec.Start.Weights == "" && len(spec.Pretrained) == 0 { // nothing of this machine belongs to the job
		return ask()
	}
	if u == "auto" && usesHub(spec) { // a coordinator may have this cache, but its workers need not
		if _, err := localFiles(ctx, spec, root); err == nil {
			u = "always"
		}
	}
	if u != "always" && spec.Data.Name == "" {
		var err error
		during(warn, "reading the data", func() { request.FileDigests, err = prepare.Digests(ctx, spec, root) })
		if err != nil && u != "never" {
			return nil, usageError{err}
		}
	}
	for sent := 0; ; sent++ {
		if u != "always" || sent > 0 {
			answer, err := ask()
			var refusal *client.Error
			if !errors.As(err, &refusal) || !refusal.DataMissing || sent == sendAgain {
				return answer, err
			}
			if u == "never" {
				request.FileDigests = nil
				if answer, err = ask(); err == nil {
					fmt.Fprintf(warn, "lockstep: warning: %v; with --upload never, the job trains on the cluster's files\n", refusal)
				}
				return answer, err
			}
			if err := cannotUpload(ctx, spec, root, refusal); err != nil {
				return nil, err
			}
		}
		id, err := sendData(ctx, c, spec, root, warn)
		if err != nil {
			return nil, err
		}
		request.DataRoot = id
	}
}

// cannotUpload returns an error if this machine lacks files too, after the cluster refused a job
// for its files.
func cannotUpload(ctx context.Context, spec *job.Spec, root string, refusal error) error {
	_, err := localFiles(ctx, spec, root)
	switch {
	case err == nil:
		return nil
	case spec.Data.Name != "" || err.Error() == refusal.Error():
		return usageError{err}
	}
	return usageError{fmt.Errorf("%v\nthe job's files cannot be uploaded from this machine:\n%w", refusal, err)}
}

// localFiles returns the paths of all files of a job on this machine: without its data if they
// are a named dataset of the cluster.
func localFiles(ctx context.Context, spec *job.Spec, root string) ([]string, error) {
	if spec.Data.Name != "" {
		start, err := weights.Files(&spec.Start, root)
		return start, spec.Explain(err)
	}
	data, err := spec.Data.FilesBelow(ctx, root)
	if err != nil {
		return nil, spec.Explain(err)
	}
	start, err := weights.Files(&spec.Start, root)
	return append(data, start...), spec.Explain(err)
}

// sendData checks the job on this machine, where mistakes show sooner, and sends its data. It
// returns the data root of the job on the cluster.
func sendData(ctx context.Context, c *client.Client, spec *job.Spec, root string, warn io.Writer) (string, error) {
	if spec.Data.Name == "" {
		var err error
		reading, end := showReading(ctx, warn)
		during(warn, "checking the data", func() { _, err = prepare.Outline(reading, spec, root) })
		end()
		if err != nil {
			return "", usageError{err}
		}
	}
	paths, err := localFiles(ctx, spec, root)
	if err != nil {
		return "", usageError{err}
	}
	models, err := prepare.ModelFiles(spec, root)
	if err != nil {
		return "", usageError{err}
	}
	t := newTransfer(warn, "")
	id, err := c.SendFiles(ctx, root, paths, models, t.of(len(paths)+len(models)))
	t.end()
	if err != nil {
		return "", fmt.Errorf("send the data: %w", err)
	}
	return id, nil
}

// during shows on a terminal what takes so long, while do runs.
func during(out io.Writer, what string, do func()) {
	if isTerminal(out) {
		fmt.Fprint(out, what, " …")
		defer fmt.Fprint(out, "\r\x1b[K")
	}
	do()
}

func isTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// transfer shows how far a transfer has come: on a terminal in one line, elsewhere now and then.
type transfer struct {
	out      io.Writer
	terminal bool
	counts   bool // of items instead of bytes

	mu        sync.Mutex // guards what follows
	what      string
	passing   bool // what need not be known once it is over
	shown     time.Time
	done, all int64
}

func newTransfer(out io.Writer, what string) *transfer {
	return &transfer{out: out, what: what, terminal: isTerminal(out), shown: time.Now()}
}

// of returns a function that shows how far a call has come with some files.
func (t *transfer) of(files int) client.Progress {
	return func(doing string, done, all int64) {
		t.mu.Lock()
		if what := doing + " " + plural(files, "file"); what != t.what {
			t.what, t.done, t.passing = what, 0, doing != "sending"
		}
		t.mu.Unlock()
		t.update(done, all)
	}
}

func (t *transfer) update(done, all int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if done < t.done { // from another goroutine, late
		return
	}
	t.done, t.all = done, all
	every := lineEvery
	if t.terminal {
		every = barEvery
	}
	if time.Since(t.shown) >= every {
		t.show()
	}
}

func (t *transfer) show() {
	t.shown = time.Now()
	text := fmt.Sprintf("%s: %s of %s", t.what, blobstore.Bytes(t.done), blobstore.Bytes(t.all))
	if t.counts {
		if text = t.what + ": " + thousands(t.done); t.all > 0 {
			text += " of " + thousands(t.all)
		}
	}
	if t.terminal {
		width := terminalWidth(t.out) - 1
		if room := width - utf8.RuneCountInString(text) - len(gap); room >= minBarWidth && t.all > 0 {
			text = barOf(min(float64(t.done)/float64(t.all), 1), min(room, maxBarWidth)) + gap + text
		} else if width > 0 {
			text = clip(text, width)
		}
		fmt.Fprint(t.out, "\r", text, "\x1b[K")
		return
	}
	fmt.Fprintln(t.out, text)
}

// end shows the last state, if anything was sent.
func (t *transfer) end() {
	switch {
	case t.all == 0 && t.done == 0:
	case !t.passing:
		t.show()
		if t.terminal {
			fmt.Fprintln(t.out)
		}
	case t.terminal:
		fmt.Fprint(t.out, "\r\x1b[K")
	}
}
