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

// addressesKey names the variable of the log store that has the addressBook.
const addressesKey = "addresses"

// addressBook knows where the members are. The replicated log says who belongs to the group, but a group that has
// moved needs its addresses before it can commit them. So an address has three sources, and the last to change counts:
//
//	Config.Peers    differs from that of the last start
//	a handshake     the member calls from another address
//	the log         the leader has recorded another address (move.go)
//
// A wrong address is harmless, because a handshake names the node that is called.
type addressBook struct {
	self, advertise string
	given           Peers
	raft            atomic.Pointer[raft.Raft] // nil until Raft has started
	saved           []byte                    // see save

	mu      sync.Mutex              // guards what follows
	Entries map[string]addressEntry `json:"entries"`
	// Initial has the sorted ids with which the group was bootstrapped, until its members change.
	Initial []string `json:"initial,omitempty"`
	// Owner is the id of the node that has saved the book.
	Owner string `json:"owner,omitempty"`
	// Removed has id=address of former members, whose names others may have by now.
	Removed map[string]bool `json:"removed,omitempty"`
}

// addressEntry has the address of a member, and the last ones in Config.Peers and in the log.
type addressEntry struct {
	Address string `json:"address"`
	Given   string `json:"given,omitempty"`
	Logged  string `json:"logged"`
}

// logged returns the members with their addresses in the log.
func logged(r *raft.Raft) Peers {
	group := Peers{}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		group[string(s.ID)] = strings.TrimSpace(string(s.Address)) // see record
	}
	return group
}

// open reads the book, and applies the changes of Config.Peers. reconfigured says whether the log has had more than one
// configuration. open reports whether the members have changed, and not only their addresses.
func (b *addressBook) open(r *raft.Raft, store raft.StableStore, reconfigured bool) (changed bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Entries, b.Removed = map[string]addressEntry{}, map[string]bool{}
	if b.saved, err = store.Get([]byte(addressesKey)); err == nil && len(b.saved) > 0 {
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

// save writes the book if it has changed. Only one goroutine may call it.
func (b *addressBook) save(store raft.StableStore) {
	b.mu.Lock()
	b.Owner = b.self
	text, err := json.Marshal(b)
	b.mu.Unlock()
	if err == nil && !bytes.Equal(text, b.saved) && store.Set([]byte(addressesKey), text) == nil { // else the next call tries again
		b.saved = text
	}
}

// refreshLocked applies the changes of the log, and returns the members with their addresses.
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

// all returns the members with their addresses. A node that waits to join knows only those of Config.Peers.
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

// heard notes the address from which a member has called.
func (b *addressBook) heard(id, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.Entries[id]
	b.Entries[id] = addressEntry{address, e.Given, e.Logged}
}

// removed reports whether a member was removed while it had this address.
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

// ServerAddr implements raft.ServerAddressProvider. It returns a target for streamLayer.Dial.
func (b *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address, ok := b.all()[string(id)]; ok {
		return raft.ServerAddress(address + calleeMark + string(id)), nil
	}
	return "", fmt.Errorf("coordinator %s is not in the configuration", id)
}
