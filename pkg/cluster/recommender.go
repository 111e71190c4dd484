package cluster

import (
	"encoding/json"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// IsRecommender reports whether the job's model holds the items of every user in its data.
func (j *Job) IsRecommender() bool {
	var m shard.Manifest
	return j.Recommender || json.Unmarshal(j.TrainManifest, &m) == nil && m.Fit.Interactions != nil
}
