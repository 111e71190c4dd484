package localcluster

import "strconv"

// DecoderThreads returns the number of threads that decode images before a job starts. It is the total thread count of
// all workers, or 0 to use all cores.
func (c Config) DecoderThreads() int { return c.Threads * max(c.Workers, 1) }

// coordinatorArgs returns the flags that control how a coordinator prepares a job's data and weights.
func (c Config) coordinatorArgs() []string {
	args := c.dataCacheArgs()
	if args != nil {
		args = append(args, "--shared-cache")
	}
	if c.BaseInPlace {
		args = append(args, "--base-in-place")
	}
	if c.Threads == 0 {
		return args
	}
	return append(args, "--threads", strconv.Itoa(c.DecoderThreads()))
}

func (c Config) dataCacheArgs() []string {
	if c.DataCache == "" {
		return nil
	}
	return []string{"--data-cache", c.DataCache}
}
