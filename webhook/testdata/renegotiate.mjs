// A receiver that asks for the client's certificate after it has read the request, as IIS does. With the argument h2 it
// offers HTTP/2, which cannot renegotiate, and answers HTTP_1_1_REQUIRED there. It prints its port.
import { constants, createSecureServer } from 'node:http2';
import { createServer } from 'node:https';
import tls from 'node:tls';

tls.CLIENT_RENEG_LIMIT = 100;

const options = { cert: process.env.CERT, key: process.env.KEY, maxVersion: 'TLSv1.2', allowHTTP1: true };
const server = (process.argv[2] === 'h2' ? createSecureServer : createServer)(options, (req, res) => {
  if (req.httpVersionMajor === 2) {
    req.stream.on('error', () => {}).close(constants.NGHTTP2_HTTP_1_1_REQUIRED);
    return;
  }
  req.resume().on('end', () => req.socket.renegotiate({ requestCert: true, rejectUnauthorized: false }, () => {
    res.writeHead(req.socket.getPeerCertificate().raw ? 200 : 403).end();
  }));
});
server.listen(0, '127.0.0.1', () => console.log(server.address().port));
