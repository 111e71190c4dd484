package jobjson

import pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

// User says what the jobs of a user have of the cluster, and may have if there is a limit.
type User struct {
	User        string `json:"user"` // empty for the limits of all who have none of their own
	Workers     int32  `json:"workers"`
	Jobs        int32  `json:"jobs"`
	MaxWorkers  *int32 `json:"max_workers,omitempty"`
	MaxJobs     *int32 `json:"max_jobs,omitempty"`
	MaxPriority *int32 `json:"max_priority,omitempty"`
}

// UsersOf returns the view of users.
func UsersOf(all []*pb.UserLimit) []User {
	out := []User{}
	for _, u := range all {
		out = append(out, User{u.GetUser(), u.GetWorkersNow(), u.GetJobsNow(), u.Workers, u.Jobs, u.Priority})
	}
	return out
}
