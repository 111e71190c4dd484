package hub

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
)

// Scheme starts every reference to a model on the hub.
const Scheme = "hf://"

var (
	repoPattern = regexp.MustCompile(`^(\w[\w.-]{0,95}/)?\w[\w.-]{0,95}$`)
	// hashPattern matches commit hashes and file checksums.
	hashPattern = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
)

// Ref identifies a model on the Hugging Face Hub.
type Ref struct {
	Repo     string // Repo is "owner/name", or just the name for a few old models.
	Revision string // Revision is a branch, tag or commit. Empty means "main".
}

// IsRef reports whether s is meant as a reference to the hub, valid or not.
func IsRef(s string) bool { return strings.HasPrefix(s, Scheme) }

// ParseRef parses hf://owner/name[@revision].
func ParseRef(s string) (Ref, error) {
	repo, revision, pinned := strings.Cut(strings.TrimPrefix(s, Scheme), "@")
	ref := Ref{Repo: repo, Revision: revision}
	if !IsRef(s) || pinned && revision == "" || !ref.valid() {
		return Ref{}, invalidRef(s)
	}
	return ref, nil
}

func invalidRef(s string) error {
	return fmt.Errorf("%q is not a valid model name: write hf://owner/name or hf://owner/name@revision", s)
}

func (r Ref) String() string {
	if r.Revision == "" {
		return Scheme + r.Repo
	}
	return Scheme + r.Repo + "@" + r.Revision
}

func (r Ref) valid() bool {
	return repoPattern.MatchString(r.Repo) && !strings.Contains(r.Repo, "--") && !strings.Contains(r.Repo, "..") &&
		(r.Revision == "" || localName(r.Revision))
}

// localName reports whether a slash-separated relative path stays inside its directory on every operating system.
func localName(name string) bool {
	return fs.ValidPath(name) && name != "." && !strings.ContainsAny(name, "\\:\x00") && filepath.IsLocal(name)
}
