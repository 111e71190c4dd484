package jobjson

import (
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// DataVersion holds one version of a named dataset.
type DataVersion struct {
	Name    string    `json:"name"`
	Version int32     `json:"version"`
	Files   int64     `json:"files"`
	Bytes   int64     `json:"bytes"`
	Added   time.Time `json:"added_at"`
	By      string    `json:"added_by,omitempty"`
	Jobs    []string  `json:"jobs"`             // the unfinished jobs that use this version
	Labels  []string  `json:"labels,omitempty"` // the labels that a worker must have to read the data
}

// DataOf converts dataset versions to their JSON form.
func DataOf(all []*pb.DataVersion) []DataVersion {
	out := []DataVersion{}
	for _, v := range all {
		out = append(out, DataVersion{v.GetName(), v.GetVersion(), v.GetFiles(), v.GetBytes(), v.GetAddedAt().AsTime(), v.GetAddedBy(), append([]string{}, v.GetJobs()...), v.GetLabels()})
	}
	return out
}
