package cluster

import (
	"fmt"
	"slices"
)

// A cluster remembers the ids of the clusters from which it descends. These constants are placeholders in that list,
// and are never the id of a real cluster.
const (
	// unnamedID is the cluster id of users and workers that joined under a release in which clusters had no id; see
	// secure.ClusterOf.
	unnamedID = "unnamed"
	// anyID is a wildcard that matches every cluster id. It is used when a restored backup contains no cluster id. The
	// original cluster may have had an id nevertheless, because old versions of the backup command did not save it.
	anyID = "*"
)

// SetID gives the cluster its id, unless it already has one. SetID is the first command of every new cluster. If the
// state is not empty, the cluster dates from a release without ids, and keeps admitting the users and workers that
// joined then.
type SetID struct {
	ID string `json:"id"`
}

func (*SetID) kind() string { return "set_id" }

func (o *SetID) apply(s *State, _ Command) (string, error) {
	switch {
	case o.ID == "" || o.ID == anyID:
		return "", fmt.Errorf("%w: %q is not a valid cluster id", ErrInvalid, o.ID)
	case len(s.ids) > 0:
	case s.last > 0 || len(s.tokens)+len(s.identities)+len(s.data) > 0:
		s.ids = IDs{o.ID, unnamedID}
	default:
		s.ids = IDs{o.ID}
	}
	return "", nil
}

// IDs lists the id of a cluster, followed by the ids of the clusters from whose backups it was restored.
type IDs []string

// IDs returns the cluster's own id, followed by the ids of the clusters from whose backups it was restored. The list is
// empty until SetID has been applied. The caller must not change it.
func (s *State) IDs() IDs { return s.ids }

// Own returns the id of the cluster itself, or "".
func (ids IDs) Own() string {
	if len(ids) == 0 {
		return ""
	}
	return ids[0]
}

// Admit reports whether this cluster accepts the users and workers that joined the cluster with the given id.
func (ids IDs) Admit(id string) bool { return slices.Contains(ids, id) || slices.Contains(ids, anyID) }

// Succeeds reports whether this cluster is a valid replacement for another cluster. That is true if both are the same
// cluster, if this cluster was restored from a backup of the other one, or if both were restored from a common cluster.
// It is false if the other cluster was restored from this one, as a copy for testing would be.
func (ids IDs) Succeeds(other IDs) bool {
	return other.Own() == ids.Own() || !slices.Contains(other, ids.Own()) && ids.share(other)
}

// share reports whether two clusters have an id in common.
func (ids IDs) share(other IDs) bool {
	return slices.ContainsFunc(other, func(id string) bool { return id != anyID && id != unnamedID && slices.Contains(ids, id) })
}

// inherit returns the list of cluster ids that results from restoring a backup: the cluster's current ids, followed by
// those in the backup.
func (ids IDs) inherit(backup IDs) IDs {
	if len(ids) == 0 {
		return backup
	}
	if len(backup) == 0 {
		backup = IDs{anyID}
	}
	return slices.Concat(ids, slices.DeleteFunc(slices.Clone(backup), ids.Admit))
}
