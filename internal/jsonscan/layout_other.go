//go:build !amd64 || purego

package jsonscan

// takeUsualSteps leaves all to takeStep.
func (*Layout) takeUsualSteps([]byte, *cursor) (ended bool) { return false }
