package forkjoin

// groupSize is the number of threads that share a counter. As many cores share a cache in many processors.
const groupSize = 8

func groupCount(threads int) int { return (threads + groupSize - 1) / groupSize }

// span is the threads of a group, among all.
type span struct{ first, size, all int }

func spanOf(group, threads int) span {
	return span{group * groupSize, min(groupSize, threads-group*groupSize), threads}
}

// share returns how many of n parts belong to the group.
func (s span) share(n int) int { return n/s.all*s.size + min(max(n%s.all-s.first, 0), s.size) }

// index returns the number of the group's k-th part in the job.
func (s span) index(k int) int { return k/s.size*s.all + s.first + k%s.size }
