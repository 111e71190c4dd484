package auth

import (
	"encoding/json"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// Records and uploads are for their owner and for administrators. Named datasets are for all who may
// submit jobs.

// publicFindings lists the parts of a model.Examination that show no record.
var publicFindings = []string{"data", "output", "records", "of", "classes", "confusion"}

// SeesRecordsOf reports whether the caller may see the training records of a user.
func (c Caller) SeesRecordsOf(owner string) bool {
	return c.Role >= secure.Admin || owner != "" && c.Name == owner
}

// CheckModel returns an error if the model of a job holds records that the caller may not see. That of a
// recommender has the items of every user.
func (c Caller) CheckModel(j *cluster.Job) error {
	if c.SeesRecordsOf(j.Owner) || !j.HoldsRecords() {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "the model of %s is a recommender, which holds the items of every user in its data; ask its owner or an administrator for the file", j.ID)
}

// Visible returns what the caller may see of the examination of an owner's model.
func (c Caller) Visible(owner string, examination []byte) []byte {
	if c.SeesRecordsOf(owner) {
		return examination
	}
	var parts map[string]json.RawMessage
	if json.Unmarshal(examination, &parts) != nil || parts == nil {
		return nil
	}
	maps.DeleteFunc(parts, func(name string, _ json.RawMessage) bool { return !slices.Contains(publicFindings, name) })
	parts["private"] = json.RawMessage("true")
	public, _ := json.Marshal(parts) // all are valid
	return public
}
