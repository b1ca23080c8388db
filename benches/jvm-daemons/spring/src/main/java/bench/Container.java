package bench;

import java.security.Principal;
import java.util.List;
import org.apache.catalina.Context;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.authenticator.DigestAuthenticator;
import org.apache.catalina.realm.GenericPrincipal;
import org.apache.catalina.realm.RealmBase;
import org.apache.catalina.valves.rewrite.RewriteValve;
import org.apache.tomcat.util.descriptor.web.LoginConfig;
import org.apache.tomcat.util.descriptor.web.SecurityCollection;
import org.apache.tomcat.util.descriptor.web.SecurityConstraint;
import org.springframework.boot.web.embedded.tomcat.TomcatServletWebServerFactory;
import org.springframework.boot.web.server.WebServerFactoryCustomizer;
import org.springframework.stereotype.Component;

/** Turns on Tomcat's rewrite rules and digest authentication. */
@Component
class Container implements WebServerFactoryCustomizer<TomcatServletWebServerFactory> {
  private static final String RULES = """
      RewriteRule ^/old/(.*)$ /items/$1 [L]
      RewriteRule ^/moved/(.*)$ /items/$1 [R,L]
      """;

  @Override
  public void customize(TomcatServletWebServerFactory factory) {
    factory.addContextValves(new Rewriter(), new DigestAuthenticator());
    factory.addContextCustomizers(Container::protect);
  }

  private static void protect(Context context) {
    context.setRealm(new Users());
    context.setLoginConfig(new LoginConfig("DIGEST", "shop", null, null));
    var pages = new SecurityCollection();
    pages.addPattern("/private/*");
    var constraint = new SecurityConstraint();
    constraint.addCollection(pages);
    for (String method : List.of("GET", "POST")) {
      var reports = new SecurityCollection();
      reports.addPattern("*.csv");
      reports.addMethod(method);
      constraint.addCollection(reports);
    }
    constraint.addAuthRole("clerk");
    context.addSecurityRole("clerk");
    context.addConstraint(constraint);
  }

  private static class Rewriter extends RewriteValve {
    @Override
    protected void startInternal() throws LifecycleException {
      super.startInternal();
      try {
        setConfiguration(RULES);
      } catch (Exception error) {
        throw new LifecycleException(error);
      }
    }
  }

  private static class Users extends RealmBase {
    @Override
    protected String getPassword(String name) {
      return name.equals("ann") ? "secret" : null;
    }

    @Override
    protected Principal getPrincipal(String name) {
      return new GenericPrincipal(name, List.of("clerk"));
    }
  }
}
