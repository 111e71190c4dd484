package forkjoin

// groupSize is the number of threads that share a work counter. In many processors, eight cores share a cache.
const groupSize = 8

func groupCount(threads int) int { return (threads + groupSize - 1) / groupSize }

// span describes one group of a pool's threads. The group consists of size consecutive threads, starting with thread
// number first. The field all is the number of threads in the whole pool.
type span struct{ first, size, all int }

func spanOf(group, threads int) span {
	return span{group * groupSize, min(groupSize, threads-group*groupSize), threads}
}

// share returns how many of the n work items of a parallel job are assigned to this group of threads.
func (s span) share(n int) int { return n/s.all*s.size + min(max(n%s.all-s.first, 0), s.size) }

// index converts the position k of a work item within this group of threads to its index in the whole parallel job.
func (s span) index(k int) int { return k/s.size*s.all + s.first + k%s.size }
