package jobjson

import pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

// User describes how many workers and jobs a user currently has, and the user's limits if there are any.
type User struct {
	User        string `json:"user"` // empty for the default limits, which apply to users without their own
	Workers     int32  `json:"workers"`
	Jobs        int32  `json:"jobs"`
	MaxWorkers  *int32 `json:"max_workers,omitempty"`
	MaxJobs     *int32 `json:"max_jobs,omitempty"`
	MaxPriority *int32 `json:"max_priority,omitempty"`
}

// UsersOf converts the usage and limits of users to their JSON form.
func UsersOf(all []*pb.UserLimit) []User {
	out := []User{}
	for _, u := range all {
		out = append(out, User{u.GetUser(), u.GetWorkersNow(), u.GetJobsNow(), u.Workers, u.Jobs, u.Priority})
	}
	return out
}
