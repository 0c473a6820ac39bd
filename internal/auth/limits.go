package auth

import "time"

const (
	// tokenBytesMax is the longest secret, in bytes. A random 256-bit secret in hex has 64.
	tokenBytesMax = 512

	// tokensMax is how many tokens one server knows.
	tokensMax = 10_000

	// grantsMax is how many grants a token has. Each check of a name goes through them.
	grantsMax = 64

	// labelBytesMax is the longest name of a token or an issuer, in bytes.
	labelBytesMax = 64

	// issuersMax and rulesMax bound the lines for JWTs.
	issuersMax = 32
	rulesMax   = 1000

	// ticketSecretBytesMin is the shortest secret for the tickets of JWTs. Every holder of one can test guesses at it.
	ticketSecretBytesMin = 24

	// fileBytesMax is the longest token file, in bytes.
	fileBytesMax = 64 << 20

	// prefixBytesMax is the longest scope prefix, in bytes: the longest path of a stream.
	prefixBytesMax = 1024

	// burstSecondsMax is how long a bucket may take to fill, in seconds: a day.
	burstSecondsMax = 86_400

	// What keeps memberships alive is allowed this often, which suffices for some thousands of members to a token.
	upkeepPerSecond = 1000
	upkeepBurst     = 10 * time.Second
	upkeepUnitBytes = 1 << 10

	// countMax and bytesMax are the highest limits, per second.
	countMax = 1_000_000_000
	bytesMax = 1 << 40

	// basicBytesMax is the longest user-name-and-secret that Basic carries, in bytes before base64.
	basicBytesMax = 2 * tokenBytesMax

	// roleBytesMax is the longest misspelt role that an error repeats, in bytes.
	roleBytesMax = 16
)

// Limits of verifying JWTs. The sizes are smaller with less memory.
const (
	rememberedBytesMax = 64 << 20 // of verified JWTs
	bucketsBytesMax    = 16 << 20 // of what subjects have used of their limits
	queueBytesMax      = 32 << 20 // of JWTs that wait to be verified, and as much for those that wait for a key

	verifyTimeout = 5 * time.Second       // it is longer than the wait between two fetches, and below the head timeout
	refusalDelay  = 50 * time.Millisecond // so a connection can have 20 bad signatures checked in a second
)
