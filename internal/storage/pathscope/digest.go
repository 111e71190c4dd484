package pathscope

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

type statedKey struct{}

// WithHashes returns a context in which Digest and uploads do not hash some files, but take their hex SHA-256 from a map by path.
func WithHashes(ctx context.Context, stated map[string]string) context.Context {
	return context.WithValue(ctx, statedKey{}, stated)
}

// StatedHashes returns the map of WithHashes, or nil.
func StatedHashes(ctx context.Context) map[string]string {
	stated, _ := ctx.Value(statedKey{}).(map[string]string)
	return stated
}

// Digest returns the hex SHA-256 over the content of some files and their paths relative to top.
func (s *Scope) Digest(ctx context.Context, top string, paths []string) (string, error) {
	all := sha256.New()
	for _, path := range paths {
		name, err := filepath.Rel(top, path)
		if err != nil {
			return "", err
		}
		sum, err := s.hash(ctx, path)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(all, "%x %s\x00", sum, filepath.ToSlash(name))
	}
	return hex.EncodeToString(all.Sum(nil)), nil
}

func (s *Scope) hash(ctx context.Context, path string) ([]byte, error) {
	if sum := StatedHashes(ctx)[path]; sum != "" {
		return hex.DecodeString(sum)
	}
	f, err := s.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	for ctx.Err() == nil {
		progress.Advance(ctx)
		if _, err := io.CopyN(h, f, 16<<20); errors.Is(err, io.EOF) {
			return h.Sum(nil), nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}
