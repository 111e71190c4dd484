package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// These constants limit the size of the state.
const (
	MaxEvents      = 200
	MaxCheckpoints = 5
	// MaxEnded is the number of succeeded jobs that are kept in full; older ones are archived. The same limit applies
	// separately to failed and cancelled jobs and losing trials; older ones of those are deleted.
	MaxEnded = 1000
	// MaxJobs is the maximum number of jobs, including archived ones. New jobs are rejected once it is reached.
	MaxJobs = 100_000
	// maxDeleted is the number of deleted jobs whose keys are remembered.
	maxDeleted = 10_000
	maxBlames  = 64
	// MaxPass is the longest time that a single [Pass] operation may add to the cluster's elapsed-time counter.
	MaxPass    = 24 * time.Hour
	maxMessage = 4096 // the maximum length of an event or error message, in bytes
)

// Apply rejects a command with one of these errors. Every replica rejects the same commands, and the state stays
// unchanged.
var (
	// ErrNotFound means that no job has the given id. The user should check the list of jobs.
	ErrNotFound = errors.New("no such job")
	// ErrStale means that the operation is outdated, typically a report from a set of workers that has since been
	// replaced. The caller should drop it.
	ErrStale = errors.New("the request is outdated")
	// ErrPhase means that the job's current phase does not allow the operation. The caller should report that to the
	// user.
	ErrPhase = errors.New("the operation is not possible")
	// ErrInvalid means that the operation contradicts the state or itself. The caller should plan again from the
	// current state.
	ErrInvalid = errors.New("invalid operation")
)

// State is the state that the coordinators replicate through Raft. No other goroutine may use it during a call of
// Apply.
//
// Clones of a State share some of its maps and slices. These fields are marked "copy-on-write": they must be replaced,
// and never modified in place.
type State struct {
	jobs    map[string]*Job // the jobs that are not archived, by id
	recent  []*Job          // the jobs that are not archived, sorted by Number
	archive []*Job          // the archived jobs, sorted by Number
	drained map[string]bool // the workers that are out of service; copy-on-write
	// reserved maps each worker id to the id of the job that has reserved the worker. It is an index that State.put
	// keeps up to date.
	reserved map[string]string
	last     uint64 // the last number that was assigned to a job or search
	mark     string // a random string in the keys of all jobs of this cluster; see Submit.Token
	// deleted lists the keys of jobs whose files the workers may delete, oldest first.
	deleted []string
	limits  map[string]Limit    // the limits of each user, with the defaults under ""; copy-on-write
	data    map[string]*DataSet // the named datasets
	faulty  map[string]string   // worker id -> the process that computed wrong results; copy-on-write
	passed  time.Duration       // the elapsed-time counter by which ended jobs expire; see Pass
	revoked []Revocation        // the certificate revocations, sorted by user or machine name; copy-on-write
	tokens  []Token             // the join tokens, oldest first; copy-on-write
	joined  []JoinedWorker      // the reserved worker names, least recently seen first; copy-on-write

	searches    map[string]*Search // the hyperparameter searches, by id
	submissions []*Submission      // the jobs that are not queued yet, oldest first; copy-on-write

	identities []Identity // the users and workers that have joined, least recently changed first; copy-on-write
	ids        IDs        // the current and former ids of the cluster; copy-on-write

	logVersion uint32 // the version of the log format; 0 before the first Upgrade

	forgottenData int // the highest version number of any removed dataset whose record is no longer kept

	recovery Recovery
	// renamed maps a job's key to its new id, for jobs that got a new id when they were recovered (see Reconcile). It
	// is an index that State.put keeps up to date, and is copy-on-write.
	renamed map[string]string
}

// NewState returns the state before the first command.
func NewState() *State {
	return &State{jobs: map[string]*Job{}, reserved: map[string]string{}, data: map[string]*DataSet{}, searches: map[string]*Search{}}
}

// Job returns the job with this id, or ErrNotFound.
func (s *State) Job(id string) (*Job, error) {
	if j := s.find(id); j != nil {
		return j, nil
	}
	if s.searches[id] != nil {
		return nil, fmt.Errorf("job %q: %w: it is a search, which `lockstep searches %s` shows and `lockstep tune --attach %[3]s` follows", id, ErrNotFound, id)
	}
	if u := s.findSubmission(func(u *Submission) bool { return u.ID == id }); u != nil {
		return nil, u.notQueued(ErrNotFound)
	}
	if s.wasDeleted(id) {
		return nil, fmt.Errorf("job %q: %w: it was deleted; the coordinators' log shows when and why", id, ErrNotFound)
	}
	return nil, fmt.Errorf("job %q: %w; `lockstep jobs` lists all jobs", id, ErrNotFound)
}

// wasDeleted reports whether a job or a search with the given id was deleted recently.
func (s *State) wasDeleted(id string) bool {
	return slices.ContainsFunc(s.deleted, func(key string) bool { return key == id || idOf(key) == id })
}

// ByKey returns the job with the given key, or ErrNotFound. The key is the name by which workers know a job; see
// Job.Key.
func (s *State) ByKey(key string) (*Job, error) {
	id := key
	if s.find(key) == nil {
		id = idOf(key)
	}
	if j := s.find(cmp.Or(s.renamed[key], id)); j != nil && j.Key == key {
		return j, nil
	}
	return nil, fmt.Errorf("job %q: %w", key, ErrNotFound)
}

// idOf extracts a job's id from its key, which has the form "id.token".
func idOf(key string) string {
	if i := strings.LastIndexByte(key, '.'); i >= 0 {
		return key[:i]
	}
	return key
}

// Deleted returns the keys of deleted jobs, whose files may still be on the workers' disks.
func (s *State) Deleted() []string { return s.deleted }

// forget removes an ended job from the state, and lets the workers delete its files.
func (s *State) forget(j *Job) {
	s.dropRecent(j)
	if j.Archived {
		s.rearchive(j)
	}
	if s.renamed[j.Key] != "" {
		s.renamed = maps.Clone(s.renamed)
		delete(s.renamed, j.Key)
	}
	s.discard(j.Key)
}

// discard records that the workers may delete their files for the given job key.
func (s *State) discard(key string) {
	s.deleted = append(slices.Clip(s.deleted), key)
	s.deleted = s.deleted[max(len(s.deleted)-maxDeleted, 0):]
}

// Apply executes the command c, and returns the id of the affected job or search, or the name of the affected dataset.
// If it rejects c, it changes nothing and returns an error that wraps one of this package's errors. It never panics,
// whatever c contains.
func (s *State) Apply(c Command) (string, error) {
	if c.Op == nil {
		return "", fmt.Errorf("the command is empty: %w", ErrInvalid)
	}
	return c.Op.apply(s, c)
}

// change applies f to a shallow copy of the job with the given id, and stores the copy unless f returns an error.
func (s *State) change(id string, f func(*Job) error) (string, error) {
	old, err := s.Job(id)
	if err != nil {
		return "", err
	}
	j := *old
	if err := f(&j); err != nil {
		return id, fmt.Errorf("job %s: %w", id, err)
	}
	if j.Phase.Ended() && !old.Phase.Ended() {
		j.EndedAfter = s.passed
	}
	s.put(&j)
	return id, nil
}
