package plain

import "ayder/internal/auth"

// DescribeToken says who the caller is, and what it may do.
func DescribeToken(r *Request) (any, error) {
	return struct {
		OK ok `json:"ok"`
		auth.Description
	}{Description: r.Scope.Describe()}, nil
}
