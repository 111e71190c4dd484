package filestore

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// MaxBackupBytes bounds the state that Restore unpacks, so that a damaged file cannot fill the memory.
const MaxBackupBytes = 4 << 30

// Backup returns a snapshot of the state, packed by gzip, whose checksum reveals damage.
func (s *Store) Backup(state *cluster.State) ([]byte, error) {
	text, err := state.Snapshot()
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}

// Unpack reads what Backup returned.
func Unpack(packed []byte) (*cluster.State, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, MaxBackupBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxBackupBytes {
		return nil, fmt.Errorf("it is larger than %d bytes", int64(MaxBackupBytes))
	}
	return cluster.Restore(bytes.NewReader(text))
}
