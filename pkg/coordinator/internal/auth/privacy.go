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

// Training records and uploads are visible only to their owner and to administrators. Named datasets are available to
// every user who may submit jobs.

// publicFindings lists the JSON fields of a model's evaluation (model.Examination) that reveal no training record, and
// that anyone may therefore see.
var publicFindings = []string{"data", "output", "records", "of", "classes", "confusion"}

// SeesRecordsOf reports whether the caller may see training records that belong to the named user.
func (c Caller) SeesRecordsOf(owner string) bool {
	return c.Role >= secure.Admin || owner != "" && c.Name == owner
}

// CheckModel returns an error if a job's model contains training records that the caller may not see. For example, a
// recommender model stores the items that each person in its data interacted with.
func (c Caller) CheckModel(j *cluster.Job) error {
	if c.SeesRecordsOf(j.Owner) || !j.HoldsRecords() {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "the model of %s is a recommender, which holds the items of every user in its data; ask its owner or an administrator for the file", j.ID)
}

// Visible returns the part of a model's evaluation (examination) that the caller may see. For anyone but the model's
// owner and administrators, it removes the fields that could reveal training records.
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
	public, _ := json.Marshal(parts) // This cannot fail, because all parts are valid JSON.
	return public
}
