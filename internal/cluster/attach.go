package cluster

import "slices"

// Twins returns the existing jobs that duplicate a newly submitted job, newest first. A job is a duplicate if it has
// the same owner, attach key, name, job file and data.
func (s *State) Twins(o *Submit) []*Job {
	twins := slices.DeleteFunc(s.OfCaller(o.Owner, o.AttachKey), func(j *Job) bool {
		return j.Name != o.Name || j.Data != o.Data || !o.sameInput(j)
	})
	slices.Reverse(twins)
	return twins
}

// OfCaller returns the jobs with the given owner and attach key, oldest first. The attach key lets a repeated request
// take over an existing job (see Job.AttachKey). OfCaller skips archived jobs, and returns nothing for an empty key.
func (s *State) OfCaller(owner, attachKey string) (jobs []*Job) {
	for _, j := range s.Recent() {
		if attachKey != "" && j.AttachKey == attachKey && j.Owner == owner {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// resumeTwin resumes a cancelled job (Submit.Resumes) instead of queueing an identical new job. If the cancelled job
// has meanwhile been resumed or deleted, resumeTwin queues a new job after all.
func (o *Submit) resumeTwin(s *State, c Command) (string, error) {
	if j := s.jobs[o.Resumes.Job]; j == nil || j.Phase != Cancelled {
		return o.queue(s, c)
	}

	if err := s.AllowsPriority(o.Owner, o.Priority); err != nil {
		return "", err
	}

	return s.change(o.Resumes.Job, func(j *Job) error {
		if s.Writes(callsVersion) {
			// Update the minimum number of workers before resuming, because resume checks it against the user's worker
			// limit.
			j.MinWorkers = o.MinWorkers
		}
		if err := o.Resumes.resume(s, j, c); err != nil {
			return err
		}

		j.RequestID, j.Supervised = o.RequestID, o.Supervised
		j.WithOptimizer = o.WithOptimizer
		// Use the new request's files, because those of the cancelled job may have been deleted.
		j.DataRoot, j.Shards = o.DataRoot, o.Shards
		// Drop the checkpoints that exist only on workers that are not alive. The resumed job stands in for a new job,
		// so it should not wait for those workers to return.
		j.forget(s, c, o.Resumes)
		if s.Writes(callsVersion) {
			o.AttachTo(j.ID).takeOver(j, c)
		}
		return nil
	})
}
