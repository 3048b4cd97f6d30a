// Package contracts finds out which handlers a deploy would break. It combines the shapes that processes have stored
// and the files that services have pushed with the mesh's subscriptions and webhook endpoints. It then compares the
// service's writers with the known readers, and the service's changed readers with the known writers and with stored
// payloads.
//
// The verdict "safe" needs evidence. If anything is unknown, the check lists it with the reason, and the verdict is
// "cannot tell".
package contracts
