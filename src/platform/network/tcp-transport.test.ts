import { testTransportContract } from '../../../test/support/ports/transport-contract.ts';
import { testTransportIncarnations } from '../../../test/support/ports/transport-contract-incarnations.ts';
import { withTcpMembers } from '../../../test/support/platform/transport-contract-members.ts';
import { withTlsMembers } from '../../../test/support/platform/transport-contract-tls.ts';

testTransportContract('TcpTransport', withTcpMembers);
testTransportIncarnations('TcpTransport', withTcpMembers);

testTransportContract('TcpTransport over TLS', withTlsMembers);
testTransportIncarnations('TcpTransport over TLS', withTlsMembers);
