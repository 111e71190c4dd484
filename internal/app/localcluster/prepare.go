package localcluster

import "strconv"

// DecoderThreads returns the number of threads for decoding images before a job starts: those of
// all workers together, or 0 for all cores.
func (c Config) DecoderThreads() int { return c.Threads * max(c.Workers, 1) }

// coordinatorArgs returns the flags by which a coordinator prepares datasets.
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
