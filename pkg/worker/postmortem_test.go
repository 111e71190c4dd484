package worker

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/logtail"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

func newPostmortem(dir string) *postmortem {
	recent := new(logtail.Buffer)
	return &postmortem{id: "w2", dir: dir, recent: recent, log: recent.Tee(zap.NewNop())}
}

// The summary of a crash goes into a job's log, so it must be one line of valid text, whatever the report contains.
func FuzzCauseOfDeath(f *testing.F) {
	for _, report := range []string{"", "panic: \xff\n", "SIGILL: illegal instruction\nPC=0x1", "panic: runtime error: index out of range [3]"} {
		f.Add([]byte(report))
	}
	f.Fuzz(func(t *testing.T, report []byte) {
		if cause := causeOfDeath(report); cause == "" || !utf8.ValidString(cause) || strings.Contains(cause, "\n") {
			t.Errorf("the report %q is summarized as %q", report, cause)
		}
	})
}

// A child process dies in several ways. Its successor tells the job the cause, but keeps the details in its own log.
func TestPostmortem(t *testing.T) {
	if dir := os.Getenv("POSTMORTEM_DIR"); dir != "" {
		die(t, dir, os.Getenv("POSTMORTEM_DEATH"))
		return
	}
	for death, want := range map[string]struct{ note, log string }{
		"panic": {"crashed with a panic;", "panic: secret"},
		"index": {"crashed with panic: runtime error: index out of range;", "worker.die.func"},
		"fatal": {"crashed with a fatal error", "worker.die("},
		"exit":  {"was killed", "was killed"},
		"stop":  {},
	} {
		t.Run(death, func(t *testing.T) {
			dir := t.TempDir()
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPostmortem$")
			child.Env = append(os.Environ(), "POSTMORTEM_DIR="+dir, "POSTMORTEM_DEATH="+death)
			if out, err := child.CombinedOutput(); (err == nil) != (death == "stop") {
				t.Fatalf("%v: %s", err, out)
			}

			p, outbox := newPostmortem(dir), session.NewOutbox()
			p.report(outbox)
			note, log := outbox.Next().GetNote(), p.recent.String()
			if death == "stop" {
				if note != nil || log != "" {
					t.Errorf("an orderly stop is reported: %v, %q", note, log)
				}
				return
			}
			if note.GetJobId() != "a-1.key" || !strings.Contains(note.Message, want.note) || strings.Contains(note.Message, "secret") {
				t.Errorf("the job is told %v", note)
			}
			if !strings.Contains(log, "last words") || !strings.Contains(log, want.log) {
				t.Errorf("the log has:\n%s", log)
			}
		})
	}
}

// die ends the process in the given way, once its last log line is on the disk.
func die(t *testing.T, dir, death string) {
	p := newPostmortem(dir)
	stop := p.start(t.Context())
	p.setJob("a-1.key")
	p.log.Info("last words")
	for saved := []byte(nil); len(saved) == 0; time.Sleep(10 * time.Millisecond) {
		saved, _ = os.ReadFile(filepath.Join(dir, lastLogFile))
	}

	switch death {
	case "stop":
		stop()
		return
	case "exit":
		os.Exit(1)
	case "fatal":
		new(sync.Mutex).Unlock()
	}
	go func() { // The testing package would recover a panic on its own goroutine.
		if death == "index" {
			_ = death[len(dir)+10]
		}
		panic("secret")
	}()
	select {}
}

func TestCrashReportOutlastsAFailedStart(t *testing.T) {
	dir := t.TempDir()
	crashed := newPostmortem(dir)
	crashed.write(crashFile, []byte("SIGQUIT: quit"))
	crashed.setJob("a-1.key")

	for i, start := range []struct{ connects, reports bool }{{false, true}, {true, true}, {true, false}} {
		p, outbox := newPostmortem(dir), session.NewOutbox()
		p.report(outbox)
		stop := p.start(t.Context())
		if start.connects {
			outbox.Begin()
		}
		stop()

		note := outbox.Next().GetNote().GetMessage()
		if reported := strings.Contains(note, "SIGQUIT") && strings.Contains(note, "--node w2"); reported != start.reports {
			t.Errorf("start %d reports %q", i+1, note)
		}
	}
}

func TestSignalIsTheCauseOfDeath(t *testing.T) {
	if got := causeOfDeath([]byte("SIGILL: illegal instruction\nPC=0x4711 m=0 sigcode=0\n")); got != "crashed with SIGILL: illegal instruction" {
		t.Error(got)
	}
}
