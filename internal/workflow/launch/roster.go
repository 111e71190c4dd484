package launch

import (
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// roster is the first rank's list of connected members. It tells them when to start and stop their workers, and has
// three phases:
//
//	gathering --open--> running --close--> ended
//
// While the roster is gathering, members only wait, because a machine's cores cannot be divided until all of its ranks
// are known. A member that connects in a later phase immediately gets the start or end message.
type roster struct {
	threads   int // threads is the number of threads per worker, or 0 to divide each machine's cores among its workers.
	firstPort int // firstPort is the port of the worker of rank 0, or 0 if the workers pick free ports.
	ranks     int
	launch    string // launch is the id that members must present (see Config.launchID).
	// onClose stops accepting new members, and may be nil. It runs before the end message is sent. Otherwise a member
	// whose script immediately starts another launch could connect to this one again.
	onClose func()

	mu      sync.Mutex // guards the fields below, and serializes the writes to links
	members map[int]*enrolled
	// known holds the latest hello message of every rank that has been connected. A member's name and threads depend on
	// the other ranks of its machine, including those that have yet to rejoin after an outage.
	known map[int]hello
	// copyAdvanced is the last time at which a host of --hosts has received more of the program.
	copyAdvanced time.Time
	// log tells the user about members that leave or join while the roster is running. It is nil until reportTo.
	log *log.Logger
	// start holds the settings that are the same for all members, in the message that starts their workers. It is nil
	// while the first rank is still waiting for members to connect.
	start *start
	end   *end // end is the end message for the members. It is nil until the launch has ended.
}

// enrolled describes a member (a rank that runs a worker) that is connected to the first rank.
type enrolled struct {
	hello
	link *link
	// start is the message that told this member to start its worker. It is the zero value while the first rank is
	// still waiting for members to connect.
	start start
}

// admit registers the member at the other end of a link, and blocks until the link is closed. It reports whether the
// member has sent its hello message.
//
// If the first rank has started the member itself, the rank argument overrides the rank in that message. Otherwise the
// argument must be negative.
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
	// A member sends nothing after introducing itself, so this call blocks until the connection is closed.
	_ = l.receive(new(hello))

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members[m.Rank] == m {
		delete(r.members, m.Rank)
		if r.log != nil && r.end == nil {
			r.log.Printf("warning: lost the connection to %s; the others go on, and it joins again when it answers", m.start.Name)
		}
	}
	return true
}

// enroll adds a member to the roster, or sends it a refusal. Like all methods of the roster, it ignores errors from
// sending, because admit notices a broken link.
func (r *roster) enroll(m *enrolled) {
	r.mu.Lock()
	defer r.mu.Unlock()

	refuse := func(l *link, format string, args ...any) {
		_ = l.send(order{End: &end{Refusal: fmt.Sprintf(format, args...)}})
	}
	if m.Version != linkVersion {
		refuse(m.link, "%s runs a different release of lockstep than the coordinator: install the same one on all machines", m.Host)
		return
	}
	if m.Launch != r.launch {
		refuse(m.link, "another launch answers at this address, or the ranks differ in their command or in MASTER_ADDR: make those equal, and give each launch its own --first-port")
		return
	}
	if m.Rank < 0 || m.Rank >= r.ranks {
		refuse(m.link, "this task has rank %d, but rank 0 expects only %d ranks: use the same --ranks for all tasks", m.Rank, r.ranks)
		return
	}

	// A rebooted machine can reconnect before its old link has timed out. The new link then replaces the old one.
	if earlier := r.members[m.Rank]; earlier != nil {
		refuse(earlier.link, "a task on %s has taken over rank %d", m.Host, m.Rank)
		_ = earlier.link.Close()
	}
	if r.known == nil {
		r.known = map[int]hello{}
	}
	r.members[m.Rank], r.known[m.Rank] = m, m.hello

	switch {
	case r.end != nil:
		_ = m.link.send(order{End: r.end})
	case r.start != nil:
		r.startLocked(m)
		if r.log != nil {
			r.log.Printf("%s has joined", m.start.Name)
		}
	}
}

// open tells all connected members to start their workers. Members that connect later start theirs immediately.
func (r *roster) open(shared start) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = &shared
	for _, m := range r.members {
		r.startLocked(m)
	}
}

// reportTo makes a running roster log every member that leaves or joins.
func (r *roster) reportTo(log *log.Logger) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = log
}

func (r *roster) startLocked(m *enrolled) {
	m.start = *r.start
	m.start.Name, m.start.Threads = join.WorkerName(m.Host), r.threads

	// Count the members that would get the same worker name, and the members that share this member's CPUs. Ranks that
	// the launcher has bound to different CPUs do not share them, even on the same machine.
	namesakes, sharers := 0, 0
	for _, other := range r.known {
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

// close tells all members that the launch has ended, including members that connect later. Calls after the first have
// no effect.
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

// noteCopying records that a host has received more of the program.
func (r *roster) noteCopying() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copyAdvanced = time.Now()
}

// isCopying reports whether a host has received more of the program so recently that it can be expected to connect.
func (r *roster) isCopying() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.copyAdvanced) < greetingTimeout
}

// present returns copies of the entries of all connected members, in the order of their ranks.
func (r *roster) present() (members []enrolled) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rank := range slices.Sorted(maps.Keys(r.members)) {
		members = append(members, *r.members[rank])
	}
	return members
}

// missing returns the ranks that are not currently connected to the first rank.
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
