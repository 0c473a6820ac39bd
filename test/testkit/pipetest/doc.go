// Package pipetest feeds pipelines with messages whose results are known, and checks the rows that come of them,
// however the servers run and whatever becomes of them meanwhile.
package pipetest
