package dataset

// ShardBytes estimates the size of a dataset's shards before any file is read, from the number of its data files and
// their total size. An archive counts as its members, if those are known. The estimate errs low, since it is a reason to
// refuse a job, and is 0 if the files say too little, as those of a table do.
func (s Spec) ShardBytes(files, bytes int64) int64 {
	estimate := s.hooks().ShardBytes
	for _, f := range []Files{s.Train, s.Test, s.Validation} {
		if estimate == nil || f.Skip > 0 || f.Take > 0 {
			return 0
		}
	}
	return estimate(files, bytes)
}
