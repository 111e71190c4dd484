package runs

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Index lists the runs in a store. It caches their summaries, both in memory and in a file that all processes share,
// and rereads only the runs that have changed. It is safe for concurrent use.
type Index struct {
	store  Store
	lister *lister

	name string // a random name, which lets Since recognize a Listing.At token that another index has issued

	mu       sync.Mutex // guards the fields below
	known    map[string]*Row
	unsaved  map[string]bool // IDs whose rows in the index file are outdated
	revision int64           // incremented whenever a run is found to have changed
}

// Listing holds the runs that an Index found.
type Listing struct {
	Rows  []*Row // sorted newest first; the caller must not modify them
	Total int    // number of runs in the store
	At    string // a token for this point in time, which can be passed to Index.Since
}

// Row is the entry for one run in a list of runs.
type Row struct {
	ID    string
	Begun int64  // when the run's job was submitted, in microseconds since 1970
	Ended bool   // whether the training is over, whatever its outcome
	Text  []byte // the run's Summary as JSON; nil if the folder is not a run, or if a later run continues it

	// Changed and Size are the modification time and size of the run.json file from which the row was read.
	Changed, Size int64
	// Lost is true if the run counts as ended only because no process is recording it any more.
	Lost bool

	revision int64 // the value of the index's change counter, Index.revision, when this row was read
}

// Summary decodes the row's JSON text, which holds the fields that are displayed in a list of runs.
func (r *Row) Summary() (s Summary) {
	_ = json.Unmarshal(r.Text, &s) // This cannot fail, because json.Marshal wrote the text.
	return s
}

// NewIndex returns an index of the store.
func NewIndex(s Store) *Index {
	x := &Index{store: s, lister: newLister(), name: rand.Text(), known: map[string]*Row{}, unsaved: map[string]bool{}}
	x.load()
	return x
}

// Since returns the runs that have changed since an earlier listing, which is identified by its At token. Deleted runs
// are not reported. If the token is empty or comes from another index, Since returns all runs.
func (x *Index) Since(at string) (Listing, error) {
	l, err := x.List()
	if of, ok := strings.CutPrefix(at, x.name+"-"); ok {
		revision, err := strconv.ParseInt(of, 10, 64)
		l.Rows = slices.DeleteFunc(l.Rows, func(r *Row) bool { return err == nil && r.revision <= revision })
	}
	return l, err
}

// List returns all runs.
func (x *Index) List() (Listing, error) {
	names, err := x.names()
	if err != nil {
		return Listing{}, err
	}
	files := x.files(names)
	for part := range slices.Chunk(files, 512) {
		x.mu.Lock() // Lock for one chunk at a time, so that Newest does not have to wait for all.
		x.read(part)
		x.mu.Unlock()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.forget(files)
	if len(x.unsaved) > maxUnsaved {
		x.save()
	}
	all := x.rows(files)
	return x.listing(all, len(all)), nil
}

// Trials returns the runs of a hyperparameter search.
func (x *Index) Trials(search string) (trials []Summary, err error) {
	all, err := x.List()
	quoted, _ := json.Marshal(search) // Marshaling a string cannot fail.
	for _, row := range all.Rows {
		if !bytes.Contains(row.Text, quoted) { // This is much faster than decoding every row.
			continue
		}
		if s := row.Summary(); s.Trial != nil && s.Trial.Search == search {
			trials = append(trials, s)
		}
	}
	return trials, err
}

// SettingName returns the name that [Summary.Settings] uses for a path of a job file, such as lr for optimizer.adam.lr.
func (x *Index) SettingName(path string) string { return x.lister.name(path) }

// Prune deletes the finished runs that are not among the newest limit runs. It spares the runs that the callback
// reports as in use.
func (x *Index) Prune(limit int, used func(id string) bool) error {
	all, err := x.List()
	for i := len(all.Rows) - 1; i >= limit; i-- {
		if r := all.Rows[i]; r.Ended && !used(r.ID) {
			err = errors.Join(err, x.store.Delete(r.ID))
		}
	}
	return err
}

// forget removes the cached runs whose files no longer exist.
func (x *Index) forget(files []file) {
	if len(x.known) <= len(files) {
		return
	}
	there := make(map[string]bool, len(files))
	for _, f := range files {
		there[f.id] = true
	}
	for id := range x.known {
		if !there[id] {
			delete(x.known, id)
			x.unsaved[id] = true
		}
	}
}

func (x *Index) listing(rows []*Row, total int) Listing {
	return Listing{rows, total, fmt.Sprintf("%s-%d", x.name, x.revision)}
}

// Newest returns the n newest runs. It is fast even with many runs, because it does not recheck older cached runs and
// reads only the most recently changed of the new ones.
func (x *Index) Newest(n int) (Listing, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	names, err := x.names()
	if err != nil {
		return Listing{}, err
	}
	var fresh, newest []string
	var old []*Row
	for _, name := range names {
		if r := x.known[name]; r == nil {
			fresh = append(fresh, name)
		} else if r.Text != nil {
			old = append(old, r)
		}
	}
	slices.SortFunc(old, newestFirst)
	for _, r := range old[:min(n, len(old))] {
		newest = append(newest, r.ID)
	}
	files := x.files(fresh)
	total := len(files) + len(old)
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(b.changed, a.changed) })
	files = append(files[:min(n, len(files))], x.files(newest)...)
	x.read(files)
	rows := x.rows(files)
	return x.listing(rows[:min(n, len(rows))], total), nil
}

// names returns the names of all entries in the store's directory, which has one folder for each run.
func (x *Index) names() ([]string, error) {
	entries, err := os.ReadDir(x.store.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the recorded runs: %w", err)
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

// file identifies a version of a run's run.json by its modification time and size.
type file struct {
	id            string
	changed, size int64
}

// files stats the run.json of each given run, and omits the runs that have none.
func (x *Index) files(ids []string) []file {
	found := make([]file, len(ids))
	parallel(len(ids), func(i int) {
		if info, err := os.Stat(x.store.file(ids[i], runFile)); err == nil {
			found[i] = file{id: ids[i], changed: info.ModTime().UnixNano(), size: info.Size()}
		}
	})
	return slices.DeleteFunc(found, func(f file) bool { return f.id == "" })
}

func newestFirst(a, b *Row) int {
	return cmp.Or(cmp.Compare(b.Begun, a.Begun), cmp.Compare(b.ID, a.ID))
}

// read updates the cached summaries of the runs with the given run.json files. It reads only the files that have
// changed.
func (x *Index) read(files []file) {
	found := make([]*Row, len(files))
	parallel(len(files), func(i int) { found[i] = x.row(files[i]) })
	for _, r := range found {
		if x.known[r.ID] == r {
			continue
		}
		x.revision++
		r.revision = x.revision
		x.known[r.ID] = r
		if r.Ended { // Do not save unfinished runs, which will change again soon.
			x.unsaved[r.ID] = true
		}
	}
}

// rows returns the cached summaries of the runs with the given run.json files, the newest run first.
func (x *Index) rows(files []file) []*Row {
	var all []*Row
	for _, f := range files {
		if r := x.known[f.id]; r != nil && r.Text != nil {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, newestFirst)
	return all
}

// parallel calls do for each index from 0 to n-1, using all CPUs.
func parallel(n int, do func(int)) {
	const part = 64
	var g errgroup.Group
	g.SetLimit(2 * runtime.GOMAXPROCS(0))
	for from := 0; from < n; from += part {
		g.Go(func() error {
			for i := from; i < min(from+part, n); i++ {
				do(i)
			}
			return nil
		})
	}
	_ = g.Wait() // The goroutines never return an error.
}

// row returns the up-to-date list entry of the run with the given run.json file. That is the cached entry unless the
// run has changed. The caller must hold the lock, and must not modify the cache x.known until all concurrent calls of
// this method have returned.
func (x *Index) row(f file) *Row {
	old := x.known[f.id]
	if old != nil && old.Changed == f.changed && old.Size == f.size && (old.Text == nil || old.Ended && !old.Lost || old.Lost != x.store.recording(f.id)) {
		return old
	}
	row := &Row{ID: f.id, Changed: f.changed, Size: f.size}
	text, err := os.ReadFile(x.store.file(f.id, runFile))
	var b listedRun
	if err != nil || json.Unmarshal(text, &b) != nil || b.ContinuedIn != "" {
		return row
	}
	b.Run.ID, b.Run.Job = f.id, b.Job.Job
	r := x.store.markIfAbandoned(&b.Run)
	row.Begun, row.Ended, row.Lost = begun(r).UnixMicro(), r.Ended(), r.Ended() && !b.Run.Ended()

	summary := r.Summary()
	job, _ := x.store.Job(f.id) // A run whose job file is missing is listed without its settings.
	summary.Settings, summary.Overridden = x.lister.listed(job, r.Overrides())
	row.Text, _ = json.Marshal(summary) // A Summary can always be marshaled.
	return row
}

// listedRun is a Run for fast decoding. It skips the fields that lists do not display.
type listedRun struct {
	Run
	Events skipped `json:"events"`
	Job    struct {
		jobjson.Job
		Checkpoints skipped `json:"checkpoints"`
	} `json:"job"`
}

type skipped struct{}

// UnmarshalJSON accepts any JSON value and discards it.
func (*skipped) UnmarshalJSON([]byte) error { return nil }
