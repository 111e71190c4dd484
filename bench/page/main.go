//go:build browser

// Page measures how quickly the web UI of a coordinator shows many runs, and the memory that
// the coordinator takes for them:
//
//	go run -tags browser ./bench/page --lockstep PROGRAM > bench/results/page.md
//
// It trains the demo once, and gives its measurements to a coordinator as often as there are to
// be runs. Needs Chromium, and 1 GB of disk space for 10,000 runs.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

func main() {
	program := flag.String("lockstep", "lockstep", "the program")
	chromium := flag.String("browser", "/usr/bin/chromium", "path of Chromium")
	count := flag.Int("runs", 10000, "number of runs")
	opens := flag.Int("opens", 5, "how often to open the web UI")
	dir := flag.String("dir", "", "folder that keeps the runs for the next measurement (default: a temporary one)")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	if err := measure(ctx, *program, *chromium, *dir, *count, *opens); err != nil {
		fmt.Fprintln(os.Stderr, "page:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, program, chromium, dir string, count, opens int) error {
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "lockstep-page-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	store := runs.Store{Dir: filepath.Join(dir, "c1", "runs")}
	if _, err := os.Stat(store.Dir); err != nil {
		if err := fill(ctx, program, dir, store.Dir, count); err != nil {
			return err
		}
	}
	steps, err := store.Steps("digits-1")
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(store.Dir, ".index.db")); err != nil { // of an earlier measurement
		return err
	}
	fmt.Printf("# The web UI with many runs\n\nRun at commit %s.\n\n%d cores, %s, %s. A coordinator with %d runs of %d steps each; Chromium on the same machine.\n\n", table.Revision(), runtime.NumCPU(), runtime.Version(),
		time.Now().Format(time.DateOnly), count, len(steps))
	fmt.Println("| | newest runs shown, ms | all runs in the table, ms |\n|---|---:|---:|")
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	// The browser has no certificate. Other users can connect too, so jobs may read only the synthetic runs.
	conf := localcluster.Config{Program: program, Coordinators: 1, Dir: dir, Ready: answers, Security: &secure.Config{}, Env: []string{"LOCKSTEP_DATA_ROOTS=" + dir}}
	unknown, err := visit(ctx, conf, chromium, count, 1)
	if err != nil {
		return err
	}
	fmt.Printf("| first, and the coordinator has no index of the runs yet | %.0f | %.0f |\n", unknown.first[0], unknown.whole[0])
	v, err := visit(ctx, conf, chromium, count, opens+1)
	if err != nil {
		return err
	}
	fmt.Printf("| first, after coordinator and browser have started again | %.0f | %.0f |\n", v.first[0], v.whole[0])
	some, all := v.first[1:], v.whole[1:]
	slices.Sort(some)
	slices.Sort(all)
	fmt.Printf("| median of the next %d | %.0f | %.0f |\n", opens, some[opens/2], all[opens/2])
	fmt.Printf("\nThe coordinator took at most %d MiB of memory.\n\n`make bench-page` measures this.\n", max(unknown.peak, v.peak)>>20)
	return nil
}

// times says how a visit went.
type times struct {
	first, whole []float64 // of each opening, in ms
	peak         int64     // memory of the coordinator, in bytes
}

// visit starts a coordinator and a browser, and opens the web UI some times.
func visit(ctx context.Context, conf localcluster.Config, chromium string, count, opens int) (t times, err error) {
	c, err := localcluster.Start(ctx, conf)
	if err != nil {
		return t, err
	}
	defer c.Stop()
	page, err := browser.Open(ctx, chromium)
	if err != nil {
		return t, err
	}
	defer page.Close()
	if err := page.Preload(fmt.Sprintf(watch, count)); err != nil {
		return t, err
	}
	for range opens {
		first, whole, err := open(page, "http://"+c.Coordinators()[0])
		if err != nil {
			return t, err
		}
		t.first, t.whole = append(t.first, first), append(t.whole, whole)
	}
	t.peak, err = peakMemory(c.Process("c1").Pid())
	return t, err
}

// fill trains the demo and copies its run, with other settings and times.
func fill(ctx context.Context, program, dir, to string, count int) error {
	from := runs.Store{Dir: filepath.Join(dir, "demo")}
	demo := exec.CommandContext(ctx, program, "demo", "--set", "epochs=13", "--out", filepath.Join(dir, "model.safetensors"), "--runs", from.Dir)
	if out, err := demo.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	all, err := runs.NewIndex(from).List()
	if err != nil || len(all.Rows) != 1 {
		return errors.Join(err, fmt.Errorf("the demo left %d runs", len(all.Rows)))
	}
	run := from.Read([]string{all.Rows[0].ID})[0]
	forTensorBoard, err := filepath.Glob(filepath.Join(from.Dir, run.ID, "events.*"))
	if err != nil {
		return err
	}
	for _, path := range forTensorBoard { // most of the bytes, and the web UI does not read them
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	source := os.DirFS(filepath.Join(from.Dir, run.ID))
	end := time.Now()
	for i := range count {
		at := end.Add(time.Duration(i-count) * time.Minute)
		run.Settings = []string{fmt.Sprintf("optimizer.adamw.lr=%g", float64(i+1)/1e5), fmt.Sprintf("global_batch=%d", 32<<(i%4))}
		run.Job.SubmittedAt, run.Job.StartedAt, run.Job.EndedAt, run.UpdatedAt = &at, &at, &at, at
		text, err := json.Marshal(run)
		if err != nil {
			return err
		}
		folder := filepath.Join(to, fmt.Sprintf("digits-%d", i+1))
		if err := errors.Join(os.CopyFS(folder, source), os.WriteFile(filepath.Join(folder, "run.json"), text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// answers reports whether the coordinator accepts connections.
func answers(ctx context.Context, c *localcluster.Cluster, _ int) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", c.Coordinators()[0])
	if err != nil {
		return err
	}
	return conn.Close()
}

// watch notes when the web UI shows runs, in milliseconds after it was asked for.
const watch = `new MutationObserver(() => {
	if (!window.first && document.querySelector('td.name a')) requestAnimationFrame(() => setTimeout(() => { window.first ??= performance.now(); }));
	if (!window.whole && document.querySelector('.runs')?.textContent.includes('%d runs')) requestAnimationFrame(() => setTimeout(() => { window.whole ??= performance.now(); }));
}).observe(document, { childList: true, subtree: true, characterData: true });`

// open loads the web UI, and returns when the first rows were painted, and when all were there.
func open(page *browser.Page, url string) (first, whole float64, err error) {
	if err := errors.Join(page.Navigate("about:blank"), page.Navigate(url), page.Wait("window.first && window.whole")); err != nil {
		return 0, 0, err
	}
	at, err := browser.Evaluate[[2]float64](page, "[window.first, window.whole]")
	return at[0], at[1], err
}

// peakMemory returns the most memory that a process has had, in bytes. It needs Linux.
func peakMemory(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	found := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(text)
	if found == nil {
		return 0, errors.New("the system does not tell the memory of a process")
	}
	kib, err := strconv.ParseInt(string(found[1]), 10, 64)
	return kib << 10, err
}
