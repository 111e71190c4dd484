package localcluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	var worker backoff
	var pauses []time.Duration
	for _, ran := range []time.Duration{time.Hour, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, time.Minute} {
		pause, ok := worker.next(ran, false)
		if pauses = append(pauses, pause); !ok {
			t.Fatal("gave up on a worker")
		}
	}
	if got := fmt.Sprint(pauses); got != "[1s 2s 4s 8s 16s 32s 1m4s 2m8s 4m16s 5m0s 5m0s 1s]" {
		t.Error(got)
	}
	for killed, want := range map[bool]int{false: maxFailures - 1, true: 100} {
		coordinator, restarts := backoff{essential: true}, 0
		for ; restarts < 100; restarts++ {
			if _, ok := coordinator.next(0, killed); !ok {
				break
			}
		}
		if restarts != want {
			t.Errorf("killed %t: %d restarts, want %d", killed, restarts, want)
		}
	}
}

func TestSuperviseRestarts(t *testing.T) {
	t.Setenv(role, "process")
	c, err := Start(t.Context(), config(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	said, out := io.Pipe()
	go func() { _ = out.CloseWithError(c.Supervise(ctx, out)) }()
	old := c.Processes()
	if err := errors.Join(old[0].Kill(), old[1].Kill()); err != nil {
		t.Fatal(err)
	}
	lines, text := bufio.NewScanner(said), ""
	for lines.Scan() {
		if text += lines.Text() + "\n"; strings.Count(text, "restarted") == 2 {
			cancel()
		}
	}
	if coordinators, workers := c.Alive(); coordinators != 1 || workers != 1 || !errors.Is(lines.Err(), context.Canceled) || !strings.Contains(text, "restarting w1 in 1s") {
		t.Errorf("%d coordinators, %d workers, %v:\n%s", coordinators, workers, lines.Err(), text)
	}
}

func TestSuperviseEndsWithTheCause(t *testing.T) {
	t.Setenv(role, "broken")
	synctest.Test(t, func(t *testing.T) {
		c, err := New(config(0))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Stop()
		if err := c.StartCoordinator("c1", "", "", "", nil); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err = c.Supervise(t.Context(), &out)
		if strings.Count(err.Error(), "the disk is full") != 1 || strings.Count(out.String(), "restarted c1") != maxFailures-1 {
			t.Errorf("%v\n%s", err, &out)
		}
	})
}

func TestLogsRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "w1.log")
		log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		go keepRotated(t.Context(), path, 100)
		time.Sleep(rotateEvery / 2)
		var all string
		for i := range 995 {
			line := fmt.Sprintf("line %04d\n", i)
			if _, err := log.WriteString(line); err != nil {
				t.Fatal(err)
			}
			all += line
			time.Sleep(rotateEvery)
		}
		older, _ := os.ReadFile(path + ".1")
		newer, _ := os.ReadFile(path)
		if kept := string(older) + string(newer); kept != all[len(all)-150:] {
			t.Errorf("kept\n%s", kept)
		}
	})
}
