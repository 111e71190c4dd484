package raftnode

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// addressesKey is the key under which the addressBook is saved in the log store.
const addressesKey = "addresses"

// addressBook tracks the network addresses of the Raft members. The replicated log records who belongs to the group.
// Its addresses are not enough, though: members that have moved must reach each other before they can commit their new
// addresses. An address therefore has three sources, and the one that changed most recently wins:
//
//	Config.Peers    has another address than at the previous start
//	a handshake     the member connects and reports another address
//	the log         the leader has committed another address (move.go)
//
// A wrong address is harmless, because the handshake includes the id of the intended node, and any other node refuses
// it.
type addressBook struct {
	self, advertise string
	given           Peers
	raft            atomic.Pointer[raft.Raft] // nil until Raft has started
	saved           []byte                    // saved is the JSON that is currently on disk, so that save can skip redundant writes.

	mu      sync.Mutex              // guards what follows
	Entries map[string]addressEntry `json:"entries"`
	// Initial lists the sorted ids with which the group was bootstrapped. It is nil once the membership has changed.
	Initial []string `json:"initial,omitempty"`
	// Owner is the id of the node that saved this address book.
	Owner string `json:"owner,omitempty"`
	// Removed is the set of removed members, as "id=address". The address is included because a new member may reuse
	// the id.
	Removed map[string]bool `json:"removed,omitempty"`
}

// addressEntry holds the current address of a member. It also holds the addresses last seen in Config.Peers (Given) and
// in the Raft log (Logged), to detect when either changes.
type addressEntry struct {
	Address string `json:"address"`
	Given   string `json:"given,omitempty"`
	Logged  string `json:"logged"`
}

// logged returns the group's members with the addresses that the Raft log records for them.
func logged(r *raft.Raft) Peers {
	group := Peers{}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		// Node.record may have padded the address with spaces to make it unique.
		group[string(s.ID)] = strings.TrimSpace(string(s.Address))
	}
	return group
}

// open loads the address book from store, and applies the addresses in Config.Peers that have changed since the last
// start. reconfigured must be true if the Raft log has had more than one configuration. The result reports whether the
// set of members has changed since the bootstrap, and not only their addresses.
func (b *addressBook) open(r *raft.Raft, store raft.StableStore, reconfigured bool) (changed bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Entries, b.Removed = map[string]addressEntry{}, map[string]bool{}
	b.saved, err = store.Get([]byte(addressesKey))
	if err == nil && len(b.saved) > 0 {
		err = json.Unmarshal(b.saved, b)
	}
	if err != nil {
		return false, err
	}
	group := b.refreshLocked(r)
	if !reconfigured {
		b.Initial = slices.Sorted(maps.Keys(group))
	}
	for id, address := range b.given {
		if e := b.Entries[id]; e.Given != address {
			b.Entries[id] = addressEntry{address, address, e.Logged}
		}
	}
	b.raft.Store(r)
	return reconfigured && b.Initial == nil, nil
}

// save writes the address book to store if it has changed. Only one goroutine may call it.
func (b *addressBook) save(store raft.StableStore) {
	b.mu.Lock()
	b.Owner = b.self
	text, err := json.Marshal(b)
	b.mu.Unlock()
	// If the write fails, saved stays unchanged, so the next call tries again.
	if err == nil && !bytes.Equal(text, b.saved) && store.Set([]byte(addressesKey), text) == nil {
		b.saved = text
	}
}

// refreshLocked updates the address book from the current Raft configuration, and returns the members with their
// current addresses.
func (b *addressBook) refreshLocked(r *raft.Raft) Peers {
	group := logged(r)
	if len(group) != len(b.Initial) || slices.ContainsFunc(b.Initial, func(id string) bool { return group[id] == "" }) {
		b.Initial = nil
	}
	for id, e := range b.Entries {
		if e.Logged != "" && group[id] == "" {
			b.Entries[id], b.Removed[id+"="+e.Address] = addressEntry{Given: e.Given}, true
		}
	}
	for id, address := range group {
		if e := b.Entries[id]; e.Logged != address {
			b.Entries[id] = addressEntry{address, e.Given, address}
			delete(b.Removed, id+"="+address)
		}
		group[id] = b.Entries[id].Address
		if id == b.self {
			group[id] = b.advertise
		}
	}
	return group
}

// all returns the members with their current addresses. On a node that has not joined a group yet, it returns
// Config.Peers.
func (b *addressBook) all() Peers {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.raft.Load(); r != nil {
		if group := b.refreshLocked(r); len(group) > 0 {
			return group
		}
	}
	return b.given
}

// heard records the address that a member has reported in a handshake.
func (b *addressBook) heard(id, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.Entries[id]
	b.Entries[id] = addressEntry{address, e.Given, e.Logged}
}

// removed reports whether the coordinator with the given id was removed from the group while it had the given address.
func (b *addressBook) removed(id, address string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Removed[id+"="+address]
}

// everRemoved reports whether a member with this id was removed, at any address.
func (b *addressBook) everRemoved(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Keys(b.Removed)), func(peer string) bool { return strings.HasPrefix(peer, id+"=") })
}

// ServerAddr implements raft.ServerAddressProvider. It returns the member's address followed by its id, in the form
// that streamLayer.Dial expects.
func (b *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address, ok := b.all()[string(id)]; ok {
		return raft.ServerAddress(address + calleeMark + string(id)), nil
	}
	return "", fmt.Errorf("coordinator %s is not a member of this cluster", id)
}
