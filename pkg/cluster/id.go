package cluster

import (
	"fmt"
	"slices"
)

// Former ids that no cluster has drawn.
const (
	// unnamedID is the cluster of those who have joined under a release without ids; see secure.ClusterOf.
	unnamedID = "unnamed"
	// anyID stands for all. A backup without ids may be of a cluster that has one: old commands leave it out.
	anyID = "*"
)

// SetID gives the cluster its id, unless it has one. It is the first command of a new cluster, so a state
// that is not empty comes from an earlier release.
type SetID struct {
	ID string `json:"id"`
}

func (*SetID) kind() string { return "set_id" }

func (o *SetID) apply(s *State, _ Command) (string, error) {
	switch {
	case o.ID == "" || o.ID == anyID:
		return "", fmt.Errorf("%w: %q is not an id for a cluster", ErrInvalid, o.ID)
	case len(s.ids) > 0:
	case s.last > 0 || len(s.tokens)+len(s.identities)+len(s.data) > 0:
		s.ids = IDs{o.ID, unnamedID}
	default:
		s.ids = IDs{o.ID}
	}
	return "", nil
}

// IDs has the id of a cluster, followed by those of the clusters from which it was restored.
type IDs []string

// IDs returns the ids of the cluster, or none before SetID. The caller must not change them.
func (s *State) IDs() IDs { return s.ids }

// Own returns the id of the cluster itself, or "".
func (ids IDs) Own() string {
	if len(ids) == 0 {
		return ""
	}
	return ids[0]
}

// Admit reports whether those who have joined the cluster with this id are members of this one.
func (ids IDs) Admit(id string) bool { return slices.Contains(ids, id) || slices.Contains(ids, anyID) }

// Succeeds reports whether this cluster takes the place of another: it is that one, or was restored from it or from
// the same cluster as it. A cluster that was restored from this one, such as a copy for tests, does not count.
func (ids IDs) Succeeds(other IDs) bool {
	return other.Own() == ids.Own() || !slices.Contains(other, ids.Own()) && ids.share(other)
}

// share reports whether two clusters have an id in common.
func (ids IDs) share(other IDs) bool {
	return slices.ContainsFunc(other, func(id string) bool { return id != anyID && id != unnamedID && slices.Contains(ids, id) })
}

// inherit returns the ids after the restore of a backup.
func (ids IDs) inherit(backup IDs) IDs {
	if len(ids) == 0 {
		return backup
	}
	if len(backup) == 0 {
		backup = IDs{anyID}
	}
	return slices.Concat(ids, slices.DeleteFunc(slices.Clone(backup), ids.Admit))
}
