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

// Hashes are not secret, so knowing a hash does not entitle a user to a file. The user must have sent all of the file's
// bytes, even if the store already has them from somebody else. The file senders/HASH lists the users who have done so.
// It is not synced to disk, because losing it only means that a user is asked to send the file again.

// maxProofs limits the number of unfinished uploads, across all users, for which the store keeps a running hash as
// proof that the user has the file. When the limit is reached, all of the hashes are discarded, and those uploads
// restart from the beginning.
const maxProofs = 4096

// proofs holds a running hash of the bytes that each user has sent of each file. A complete, matching hash proves that
// the user has the file's content.
type proofs struct {
	mu      sync.Mutex // guards running
	running map[proofKey]*proof
}

type proofKey struct {
	user string
	File
}

type proof struct {
	mu   sync.Mutex // mu guards the fields below.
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

// prove adds a chunk that a user has sent to that user's running hash of the file. After the last chunk, it records the
// user as a sender of the file if the hash matches.
func (s *Store) prove(key proofKey, offset int64, data []byte) error {
	p := s.proofs.of(key)
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.sentBy(key.user, key.File) { // The user has already sent the whole file, perhaps in a concurrent transfer.
		s.proofs.forget(key)
		return nil
	}
	if offset > p.have {
		return errGap
	}
	data = data[min(p.have-offset, int64(len(data))):]
	p.hash.Write(data)
	p.have += int64(len(data))
	if p.have < key.Size {
		return nil
	}
	defer s.proofs.forget(key)
	if hex.EncodeToString(p.hash.Sum(nil)) != key.SHA256 {
		return ErrDiffers
	}
	return s.addSender(key.user, key.File)
}

// NoteSender records a user as a sender of a file that the user uploaded to another coordinator. It does nothing if
// this store lacks the file.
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
	list, _ := os.ReadFile(s.path("senders", f.SHA256)) // Ignore the error: most files have no record of their senders.
	return strings.Contains(string(list), senderLine(user))
}

// NotSentBy returns the files that a user is not entitled to use. A user may use the files that they have sent to this
// store. They may also use the files in the file lists whose ids the caller passes.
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
		if l, err := s.list(lists[i]); err == nil { // A list that is no longer stored does not grant access to its files.
			for _, e := range l.Files {
				delete(foreign, e.File)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !foreign[f] })
}

// Files returns the distinct files in the list with the given id. The store must have the list.
func (s *Store) Files(id string) ([]File, error) {
	l, err := s.list(id)
	if err != nil {
		return nil, err
	}
	return l.files(), nil
}

// forgetSenders deletes the sender records of files that are no longer in the store.
func (s *Store) forgetSenders() error {
	lists, err := os.ReadDir(s.path("senders", ""))
	for _, list := range lists {
		if _, gone := os.Stat(s.path("files", list.Name())); errors.Is(gone, os.ErrNotExist) {
			err = errors.Join(err, os.Remove(s.path("senders", list.Name())))
		}
	}
	return err
}
