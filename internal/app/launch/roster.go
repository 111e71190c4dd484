package launch

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// roster tracks the members on the first rank, and sends them their orders.
//
//	gathering --open--> running --close--> ended
//
// While it is gathering, members only wait, because a machine's cores cannot be divided until all of its ranks are
// known. A member that arrives later gets the order of the present phase at once.
type roster struct {
	threads   int // of each worker, or 0 to divide the cores
	firstPort int // of the workers, or 0 for free ports
	ranks     int
	launch    string // see Config.launchID
	// onClose, if it is set, stops the arrival of members. It runs before any member learns of the end, because a member
	// may go straight on to the next launch of its script, and must not find this one again.
	onClose func()

	mu      sync.Mutex // guards the fields below, and serializes the writes to links
	members map[int]*enrolled
	start   *start // the part that all members share; nil while gathering
	end     *end   // nil until the launch has ended
}

// enrolled is a member whose link is open.
type enrolled struct {
	hello
	link  *link
	start start // zero while the roster is gathering
}

// admit serves the link of a member until that closes it. For a member that the first rank has
// started itself, rank replaces what the member says. Otherwise it is negative.
// The result reports whether the other end has introduced itself.
func (r *roster) admit(l *link, rank int) bool {
	defer l.Close()
	m := &enrolled{link: l}
	if l.receive(&m.hello) != nil {
		return false
	}
	if rank >= 0 {
		m.Rank, m.Launch = rank, r.launch
	}

	r.enroll(m)
	_ = l.receive(new(hello)) // a member sends nothing more, so this waits for the end of the link

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members[m.Rank] == m {
		delete(r.members, m.Rank)
	}
	return true
}

// enroll adds a member. Like all methods here it ignores errors of sending, because admit notices a broken link.
func (r *roster) enroll(m *enrolled) {
	r.mu.Lock()
	defer r.mu.Unlock()

	refuse := func(l *link, format string, args ...any) {
		_ = l.send(order{End: &end{Refusal: fmt.Sprintf(format, args...)}})
	}
	if m.Version != linkVersion {
		refuse(m.link, "%s has another release of lockstep than the first rank: install the same one on all machines", m.Host)
		return
	}
	if m.Launch != r.launch {
		refuse(m.link, "another launch answers at this address, or the ranks differ in their command or in MASTER_ADDR: make those equal, and give each launch its own --first-port")
		return
	}
	if m.Rank >= r.ranks {
		refuse(m.link, "this task has rank %d, but the first rank counts only %d ranks: give all the same --ranks", m.Rank, r.ranks)
		return
	}

	// A machine that has rebooted returns before its old link has timed out.
	if earlier := r.members[m.Rank]; earlier != nil {
		refuse(earlier.link, "a task on %s has taken over rank %d", m.Host, m.Rank)
		_ = earlier.link.Close()
	}
	r.members[m.Rank] = m

	switch {
	case r.end != nil:
		_ = m.link.send(order{End: r.end})
	case r.start != nil:
		r.startLocked(m)
	}
}

// open starts the workers of all members, and of those that arrive from now on.
func (r *roster) open(shared start) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = &shared
	for _, m := range r.members {
		r.startLocked(m)
	}
}

func (r *roster) startLocked(m *enrolled) {
	m.start = *r.start
	m.start.Name, m.start.Threads = join.WorkerName(m.Host), r.threads

	// Ranks that their launcher has bound to different cores need not divide them again.
	namesakes, sharers := 0, 0
	for _, other := range r.members {
		if join.WorkerName(other.Host) == m.start.Name {
			namesakes++
		}
		if other.Host == m.Host && other.CPUs == m.CPUs {
			sharers++
		}
	}
	if namesakes > 1 {
		m.start.Name += fmt.Sprint("-rank", m.Rank)
	}
	if r.threads == 0 {
		m.start.Threads = max(1, m.Threads/sharers)
	}
	if r.firstPort != 0 {
		m.start.Port = r.firstPort + m.Rank
	}
	_ = m.link.send(order{Start: &m.start})
}

// close tells all members, and those that arrive from now on, that the launch has ended. Only the first call counts.
func (r *roster) close(ending end) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.end != nil {
		return
	}
	if r.onClose != nil {
		r.onClose()
	}

	r.end = &ending
	for _, m := range r.members {
		_ = m.link.send(order{End: r.end})
	}
}

// present returns copies of the members whose links are open, in the order of their ranks.
func (r *roster) present() (members []enrolled) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rank := range slices.Sorted(maps.Keys(r.members)) {
		members = append(members, *r.members[rank])
	}
	return members
}

// missing returns the ranks that have no open link.
func (r *roster) missing() (ranks []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for rank := range r.ranks {
		if r.members[rank] == nil {
			ranks = append(ranks, rank)
		}
	}
	return ranks
}
