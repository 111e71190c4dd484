//go:build !purego

#include "textflag.h"

// YIELD does nothing on cores without SMT, as most are. ISB waits for the pipeline to drain; Go's runtime spins with it too.

// func pause()
TEXT ·pause(SB), NOSPLIT, $0-0
	ISB $15
	RET
