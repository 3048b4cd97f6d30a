// Package fiberhook verifies webhooks in a Fiber application. It is a separate package so that other users of package
// webhook do not depend on Fiber.
package fiberhook
