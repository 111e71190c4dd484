package blobstore

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Hashes are not secret, so they give no right to a file: a user must have sent all its bytes, even if
// the store has them from somebody else. senders/HASH lists who has. It is not synced: if it is lost, the
// user is asked for the file again.

// maxProofs bounds the unfinished transfers that are remembered. One that is forgotten begins anew.
const maxProofs = 4096

// proofs holds the checksums of what users have sent of files so far.
type proofs struct {
	mu      sync.Mutex // guards running
	running map[proofKey]*proof
}

type proofKey struct {
	user string
	File
}

type proof struct {
	mu   sync.Mutex // guards what follows
	hash hash.Hash
	have int64
}

func (p *proofs) of(key proofKey) *proof {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running[key] == nil {
		if p.running == nil || len(p.running) == maxProofs {
			p.running = map[proofKey]*proof{}
		}
		p.running[key] = &proof{hash: sha256.New()}
	}
	return p.running[key]
}

// have returns how many bytes of a file a user has sent.
func (p *proofs) have(key proofKey) int64 {
	p.mu.Lock()
	running := p.running[key]
	p.mu.Unlock()
	if running == nil {
		return 0
	}
	running.mu.Lock()
	defer running.mu.Unlock()
	return running.have
}

func (p *proofs) forget(key proofKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, key)
}

// prove takes note of bytes that a user has sent, and records the user as a sender after the last.
func (s *Store) prove(key proofKey, offset int64, data []byte) error {
	p := s.proofs.of(key)
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.sentBy(key.user, key.File) { // perhaps by another transfer, meanwhile
		s.proofs.forget(key)
		return nil
	}
	if offset > p.have {
		return errGap
	}
	data = data[min(p.have-offset, int64(len(data))):]
	p.hash.Write(data)
	if p.have += int64(len(data)); p.have < key.Size {
		return nil
	}
	defer s.proofs.forget(key)
	if hex.EncodeToString(p.hash.Sum(nil)) != key.SHA256 {
		return ErrDiffers
	}
	return s.addSender(key.user, key.File)
}

// NoteSender records that a user has sent a file that is here to another coordinator.
func (s *Store) NoteSender(user string, f File) error {
	if user == "" || !s.HasFile(f) || s.sentBy(user, f) {
		return nil
	}
	return s.addSender(user, f)
}

func (s *Store) addSender(user string, f File) error {
	list, err := os.OpenFile(s.path("senders", f.SHA256), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil {
		_, err = list.WriteString(senderLine(user))
		err = errors.Join(err, list.Close())
	}
	return err
}

func senderLine(user string) string { return "\n" + strconv.Quote(user) + "\n" }

func (s *Store) sentBy(user string, f File) bool {
	if !isHash(f.SHA256) {
		return false
	}
	list, _ := os.ReadFile(s.path("senders", f.SHA256)) // nobody has sent most files
	return strings.Contains(string(list), senderLine(user))
}

// NotSentBy returns those of some files that a user has not sent to this store, and that are not in
// the lists with the given ids.
func (s *Store) NotSentBy(user string, files []File, lists []string) (others []File) {
	foreign := map[File]bool{}
	for _, f := range files {
		if !s.sentBy(user, f) {
			foreign[f] = true
		}
	}

	for i := 0; i < len(lists) && len(foreign) > 0; i++ {
		itself, _ := ListFile(lists[i])
		delete(foreign, itself)
		if l, err := s.list(lists[i]); err == nil { // a list that is gone gives no right
			for _, e := range l.Files {
				delete(foreign, e.File)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !foreign[f] })
}

// Files returns every content of a list that is here, once.
func (s *Store) Files(id string) ([]File, error) {
	l, err := s.list(id)
	if err != nil {
		return nil, err
	}
	return l.files(), nil
}

// forgetSenders deletes the senders of files that are gone.
func (s *Store) forgetSenders() error {
	lists, err := os.ReadDir(s.path("senders", ""))
	for _, list := range lists {
		if _, gone := os.Stat(s.path("files", list.Name())); errors.Is(gone, os.ErrNotExist) {
			err = errors.Join(err, os.Remove(s.path("senders", list.Name())))
		}
	}
	return err
}
